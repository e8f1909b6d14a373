/** What `stack deploy` and `stack rollback` share: the lock, and applying a plan as a release on the terminal. */
import { hostname } from 'node:os';
import { Flags } from '@oclif/core';
import type { Cluster } from '../../shared/client/cluster.ts';
import {
  type Applied,
  removeKeptNetworks,
  requireAccepted,
} from '../../shared/client/deploy/apply.ts';
import type { LockOptions, StackLock } from '../../shared/client/deploy/lock.ts';
import {
  type ProtectionCheck,
  protectionCheck,
  undoneWarnings,
} from '../../shared/client/deploy/protection.ts';
import { applyRelease, type ReleaseOptions } from '../../shared/client/deploy/record.ts';
import { isSuccessful, listReleases } from '../../shared/client/deploy/releases.ts';
import { resuming } from '../../shared/client/deploy/resume.ts';
import { planRollback, type Rollback } from '../../shared/client/deploy/rollback.ts';
import type { DesiredStack, Plan } from '../../shared/client/deploy/steps.ts';
import { deployWarnings, updatedSpecs } from '../../shared/client/deploy/warnings.ts';
import { hasClientCode } from '../../shared/client/errors.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { RELEASES } from '../../shared/model/releases.ts';
import { userName } from '../ssh/user-name.ts';
import { hasNewRoutes, printPlan, printPlanWarnings } from './brief-plan.ts';
import { briefErrorLines } from './brief-rollout.ts';
import { briefOf, withStatus } from './brief-terminal.ts';
import { asCommandError, CommandError, ExitCode } from './command-error.ts';
import { confirmDangers, type DangerFlags, refuseDangerousFlag, yesFlag } from './confirm.ts';
import { printRouteAddresses } from './https/addresses.ts';
import { namesText, summaryOf, warningsOf } from './present/plan.ts';
import { releaseText } from './present/releases.ts';
import { progressOn } from './progress.ts';
import { waitFlags } from './service/flags.ts';
import type { Terminal } from './terminal.ts';
import { singleLine } from './terminal-text.ts';
import { NotConverged, timeoutMsOf, waitForServices } from './wait.ts';
import { requireApproved } from '../../shared/client/deploy/approval.ts';
import { knownRisks } from '../../shared/client/data-notes.ts';

export const releaseFlags = {
  message: Flags.string({
    char: 'm',
    description: 'Text to store with the release',
    parse: async (text) => {
      if (text.length <= RELEASES.textLengthMax) return text;
      throw new Error(`the message is longer than ${RELEASES.textLengthMax} characters`);
    },
  }),
  'break-lock': Flags.boolean({
    description: 'Stop a running deploy of this stack instead of waiting for it',
  }),
  'dry-run': Flags.boolean({ description: 'Print the planned changes without applying them' }),
  ...yesFlag,
  ...refuseDangerousFlag,
  verbose: Flags.boolean({
    description: "Print Docker's build output, the whole plan and the states of all tasks",
    exclusive: ['quiet'],
  }),
  ...waitFlags,
};

type ReleaseFlags = DangerFlags & {
  readonly message?: string | undefined;
  readonly detach: boolean;
  readonly quiet: boolean;
  readonly timeout: string;
  /** Leaves standard output to the caller. */
  readonly omitsAddresses?: boolean;
};

export const lockOptions = (
  terminal: Terminal,
  flags: { readonly timeout?: string; readonly 'break-lock'?: boolean } = {},
): LockOptions => ({
  author: `${userName()}@${hostname()}`,
  timeoutMs: timeoutMsOf(flags.timeout ?? '0'),
  force: flags['break-lock'] === true,
  onNote: (text) => terminal.err(`${singleLine(text)}\n`),
});

/** Plans a rollback, and prints its target and its warnings. */
export async function preparedRollback(
  cluster: Cluster,
  terminal: Terminal,
  stack: string,
  number: number | undefined,
): Promise<Rollback> {
  const rollback = await planRollback(cluster, stack, number);
  const { desired, plan, release } = rollback;
  requireAccepted(plan);
  await requireApproved(cluster, plan);
  const warnings = await deployWarnings(cluster, desired).beforeApply(plan);
  terminal.err(`Rollback to ${releaseText(release)}\n`);
  await printPlanWarnings(cluster, terminal, plan, warnings);
  return rollback;
}

type Planned = Omit<ReleaseOptions, 'verify'> & { readonly desired: DesiredStack };
type Result = Applied & { readonly checkProtection: ProtectionCheck };

/** Names the services that keep their changes although another was rolled back; empty if there are none. */
function stillNewText(error: unknown, { changes, jobs = [] }: Plan): string {
  if (!(error instanceof NotConverged) || error.rolledBack.length === 0) return '';
  const others = new Set([...jobs, ...error.rolledBack]);
  const names = changes
    .filter(({ kind, action }) => kind === 'service' && ['created', 'updated'].includes(action))
    .flatMap(({ name }) => (others.has(name) ? [] : name));
  if (names.length === 0) return '';
  return `${namesText(names)} ${names.length === 1 ? 'stays' : 'stay'} on the new release. `;
}

export class LockedStack {
  readonly #cluster: Cluster;
  readonly #lock: StackLock;
  readonly #flags: ReleaseFlags;
  readonly #terminal: Terminal;

  constructor(cluster: Cluster, lock: StackLock, flags: ReleaseFlags, terminal: Terminal) {
    this.#cluster = cluster;
    this.#lock = lock;
    this.#flags = flags;
    this.#terminal = terminal;
  }

  async deploy(planned: Planned, isAtomic: boolean): Promise<void> {
    const applied = await this.#release(planned).catch(async (error: unknown) => {
      throw await this.#afterFailure(error, planned.plan, isAtomic);
    });
    if (!this.#flags.detach) {
      const changes = await this.#resuming(() =>
        removeKeptNetworks(this.#cluster, planned.desired, applied),
      );
      if (changes.length > 0) this.#terminal.err(summaryOf(changes));
    }
    await this.#finish(applied);
  }

  async rollBack(number: number | undefined): Promise<void> {
    const applied = await this.#restore(number, this.#flags.message).catch((error: unknown) => {
      throw this.#shortened(error);
    });
    await this.#finish(applied);
  }

  /** The release has stored the whole error by then. */
  #shortened(error: unknown): unknown {
    return error instanceof NotConverged && briefOf(this.#terminal) !== undefined
      ? new CommandError(briefErrorLines(error.lines, error.services), error.exitCode)
      : error;
  }

  #resuming<T>(work: () => Promise<T>): Promise<T> {
    return resuming(this.#cluster, work, this.#lock);
  }

  async #restore(number: number | undefined, message = '', consent?: DangerFlags): Promise<Result> {
    const { stack } = this.#lock;
    const { release, ...planned } = await this.#resuming(() =>
      preparedRollback(this.#cluster, this.#terminal, stack, number),
    );
    const replan = async () => (await planRollback(this.#cluster, stack, release.number)).plan;
    return this.#release({ ...planned, replan, message, restores: release.number }, consent);
  }

  async #release(
    { desired, ...planned }: Planned,
    consent: DangerFlags = this.#flags,
  ): Promise<Result> {
    const [cluster, terminal] = [this.#cluster, this.#terminal];
    const { detach, quiet, timeout, message = '' } = this.#flags;
    const warnings = deployWarnings(cluster, desired);
    const { signal, lockId } = this.#lock;
    const wait = (services: Applied['services'], timeoutMs: number): Promise<void> =>
      waitForServices(cluster, services, {
        timeoutMs,
        progress: progressOn(terminal, quiet),
        signal,
        rollsBackRoutes: true,
        suggestsRollback: lockId !== undefined,
      });
    const verify = async ({ services }: Applied, timeoutMs: number): Promise<void> => {
      terminal.err(warningsOf(await warnings.afterApply(services.map(({ id }) => id))));
      terminal.err(warningsOf(await warnings.ofEntryNodes()));
      if (detach) return;
      await wait(services, timeoutMs).catch(async (error: unknown) => {
        if (error instanceof NotConverged)
          terminal.err(warningsOf(await undoneWarnings(cluster, updatedSpecs(planned.plan))));
        throw error;
      });
    };
    const checkProtection = await protectionCheck(cluster, desired.services);
    const known = await this.#resuming(() => knownRisks(cluster, desired.services));
    signal.throwIfAborted();
    printPlan(terminal, planned.plan, planned.restores !== undefined);
    await confirmDangers(planned.plan, consent, terminal, signal);
    const { applied, release } = await withStatus(terminal, 'Applying the changes', () =>
      applyRelease(cluster, this.#lock, {
        message,
        ...planned,
        isDetached: detach,
        display: briefOf(terminal),
        timeoutMs: timeoutMsOf(timeout),
        awaitPhase: ({ services, timeoutMs }) => wait(services, timeoutMs),
        verify,
      }),
    );
    terminal.err(warningsOf(await warnings.afterRollout(known)));
    if (release !== undefined && !quiet && !detach && briefOf(terminal)?.hasFailed !== true)
      terminal.err(`Recorded as release ${release.number}\n`);
    return { ...applied, checkProtection };
  }

  async #finish({ services, changes, checkProtection }: Result): Promise<void> {
    const { detach, quiet } = this.#flags;
    if (!detach) await withStatus(this.#terminal, 'Checking the routes', checkProtection);
    const count = services.length === 1 ? '1 service is' : `${services.length} services are`;
    if (!detach && !quiet) this.#terminal.err(`${this.#lock.stack}: ${count} up to date\n`);
    if (this.#flags.omitsAddresses === true) return;
    const ids = services.map(({ id }) => id);
    const isRepeat = briefOf(this.#terminal) !== undefined && !hasNewRoutes(changes);
    await this.#resuming(() =>
      printRouteAddresses(this.#cluster, ids, { detach, quiet, isRepeat }, this.#terminal),
    );
  }

  /** Rolls back, or says how to. Returns the error with which the deploy ends. */
  async #afterFailure(error: unknown, plan: Plan, isAtomic: boolean): Promise<unknown> {
    const { stack, signal } = this.#lock;
    const failure = asCommandError(this.#shortened(error));
    const hasFailed =
      error instanceof NotConverged ||
      hasClientCode(error, 'failed') ||
      hasClientCode(error, 'timeout');
    if (failure === undefined || !hasFailed || signal.aborted) return error;
    briefOf(this.#terminal)?.markFailed();
    const releases = await this.#resuming(() => listReleases(this.#cluster, stack));
    const good = releases.find(isSuccessful);
    if (!isAtomic) {
      if (good?.current === false) {
        // A release has specs once all its changes are stored.
        const mixed = releases[0]?.restorable === true ? stillNewText(error, plan) : '';
        this.#terminal.err(
          `${mixed}To return to the last successful release: skein stack rollback ${stack} ${good.number}\n`,
        );
      }
      return this.#shortened(error);
    }
    const ending = (text: string, exitCode: ExitCode) =>
      new CommandError([...failure.lines, ...text.split('\n')], exitCode);
    if (good === undefined)
      return ending(
        `stack ${stack} was not rolled back: it has no successful release`,
        failure.exitCode,
      );
    try {
      await this.#restore(good.number, 'automatic rollback', { yes: true });
      return ending(
        `stack ${stack} was rolled back to release ${good.number}`,
        ExitCode.ROLLED_BACK,
      );
    } catch (cause) {
      return ending(
        `the rollback to release ${good.number} did not finish: ${whyOf(this.#shortened(cause))}`,
        ExitCode.FAILED,
      );
    }
  }
}
