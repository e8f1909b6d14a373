/** Applies a plan and follows its rollout. It runs to its end unless it is cancelled, and any number of pages can watch it. */
import { requireCurrent } from '../../../shared/client/deploy/apply/apply.ts';
import type { Change, DesiredStack, Plan } from '../../../shared/client/deploy/steps.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import {
  followRollout,
  type RolloutOptions,
  type RolloutTarget,
} from '../../../shared/client/rollout/rollout.ts';
import type {
  DeployedService,
  DeployFrame,
  PlannedChange,
} from '../../../shared/console/protocol.ts';
import { reportedFailure } from '../api/errors.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import { emptyRow, finalRow, outcomeOf, rowAfter } from './deploy-rows.ts';
import { frame, type FrameSource } from './event-stream.ts';
import { clipped } from './rows.ts';
import { checkedControl } from '../../../shared/client/features.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { type Warning, warningText } from '../../../shared/client/consequences/check.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { type StackLock, withStackLock } from '../../../shared/client/deploy/apply/lock.ts';
import { isInternalDifference } from '../../../shared/client/deploy/plan/differences.ts';
import { planDeploy } from '../../../shared/client/deploy/plan/plan.ts';
import { ReleaseDriver, type ReleaseView } from '../../../shared/client/deploy/driver.ts';
import { type Failure, failuresIn, RolloutError } from '../../../shared/client/rollout/failures.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { requireFilesBack } from '../../../shared/client/deploy/rollback/kept-files.ts';
import { planRollback } from '../../../shared/client/deploy/rollback/rollback.ts';
import { listReleases, previousRelease } from '../../../shared/client/releases.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import { ofStack } from '../../../shared/stack/labels.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';

/** As `skein stack deploy` waits by default. */
const TIMEOUT_MS = 600_000;

/** With these, a manager has refused a call. After any other code, the call may have taken effect. */
const REFUSALS = [
  Code.INVALID_ARGUMENT,
  Code.FAILED_PRECONDITION,
  Code.PERMISSION_DENIED,
  Code.ALREADY_EXISTS,
];

export type Planned = {
  readonly desired: DesiredStack;
  readonly plan: Plan;
  readonly prune: boolean;
  /** For a rollback, the number of its release. */
  readonly restores?: number;
};

export const changeRow = ({ action, kind, name, details = [] }: Change): PlannedChange => ({
  action,
  kind,
  name,
  details: details.filter((line) => !isInternalDifference(line)),
});

/** The rows of the services have the details. */
function summaryOf(error: unknown): string {
  if (!(error instanceof RolloutError)) return whyOf(error);
  const { failures } = error;
  const more = failures.length > 1 ? `; ${failures.length} services did not converge` : '';
  return clipped(failures[0]?.error.message ?? '') + more;
}

/** What a cancelled run has left behind, once it has changed something. */
const leftText = ([newest]: readonly Release[]): string =>
  newest?.checking === true
    ? `the leader has taken over release ${newest.number}, and finishes or undoes it. The stack is unlocked, so you can deploy a fix now`
    : 'the changes that were stored stay, and the rest was not applied. The stack is unlocked';

export class DeployRun {
  /** That of its plan, which the page knows before the first frame. */
  readonly id: string;
  readonly stack: string;
  readonly tokenId: string;
  readonly isRollback: boolean;
  /** Resolves after the last frame. It never rejects. */
  readonly ended: Promise<void>;
  readonly #cluster: Cluster;
  readonly #planned: Planned;
  readonly #cancelled = new AbortController();
  /** All that a page needs, in order. A later frame replaces an earlier one with its key. */
  readonly #frames = new Map<string, { readonly text: string; readonly number: number }>();
  #count = 0;
  readonly #wakes = new Set<() => void>();
  readonly #rows = new Map<string, DeployedService>();
  /** By service name: the specs when the lock was taken, and the digests of those that the run has stored. */
  #before: ReadonlyMap<string, ServiceSpec> = new Map();
  readonly #deployed = new Map<string, string | undefined>();
  #hasChanged = false;
  /** The release to which the driver advises a rollback. */
  #good: Release | undefined;

  constructor({ cluster, token, onError }: ConsoleRequest, id: string, planned: Planned) {
    const { desired, restores = 0 } = planned;
    this.id = id;
    this.stack = desired.owner.value;
    this.tokenId = token.id;
    this.isRollback = restores > 0;
    this.#cluster = { ...cluster, control: checkedControl(cluster) };
    this.#planned = planned;
    this.#set('started', { type: 'started', id: this.id, stack: this.stack, restores });
    this.ended = this.#run()
      .catch((error: unknown) => this.#failure(error))
      .catch((error: unknown): DeployFrame => {
        const { code, message } = reportedFailure(error, onError);
        return { type: 'error', code, message };
      })
      .then((last) => this.#set('last', last));
  }

  /** Like Ctrl-C in the CLI: it releases the lock, and leaves what is stored to the leader. */
  cancel(): void {
    this.#cancelled.abort(new ClientError('interrupted', 'nothing was changed'));
  }

  /** The frames so far, and then the new ones. */
  watch(wake: () => void, signal: AbortSignal): FrameSource {
    this.#wakes.add(wake);
    signal.addEventListener('abort', () => this.#wakes.delete(wake));
    let taken = 0;
    const source = {
      isDone: false,
      take: (): string => {
        const fresh = [...this.#frames.values()].filter(({ number }) => number > taken);
        taken = this.#count;
        source.isDone = this.#frames.has('last');
        return fresh.map(({ text }) => text).join('');
      },
    };
    return source;
  }

  #set(key: string, value: DeployFrame): void {
    this.#frames.set(key, { text: frame(value), number: (this.#count += 1) });
    for (const wake of this.#wakes) wake();
  }

  #warn(warnings: readonly Warning[]): void {
    const texts = warnings.map(warningText);
    const key = JSON.stringify(texts);
    if (texts.length > 0 && !this.#frames.has(key)) this.#set(key, { type: 'warnings', texts });
  }

  #show(service: DeployedService): void {
    if (deepEqual(service, this.#rows.get(service.name))) return;
    this.#rows.set(service.name, service);
    this.#set(`service ${service.name}`, { type: 'service', service });
  }

  async #specs(): Promise<ReadonlyMap<string, ServiceSpec>> {
    const { services } = await resuming(this.#cluster, () =>
      this.#cluster.control.ListServices({}),
    );
    return new Map(ofStack(this.stack, services).map(({ spec }) => [spec.annotations.name, spec]));
  }

  /** Returns the last frame of a run that succeeds. */
  #run(): Promise<DeployFrame> {
    const options = {
      stack: this.stack,
      action: this.isRollback ? 'rollback' : 'deploy',
      timeoutMs: TIMEOUT_MS,
      signal: this.#cancelled.signal,
      onNote: (note: string) => this.#warn([{ note }]),
      onFirstChange: () => void (this.#hasChanged = true),
    } as const;
    return withStackLock(this.#cluster, options, (lock) => this.#release(lock));
  }

  async #release(lock: StackLock): Promise<DeployFrame> {
    const [cluster, { desired, plan, prune, restores = 0 }] = [this.#cluster, this.#planned];
    const replan = async (): Promise<Plan> =>
      restores === 0
        ? planDeploy(cluster, desired, { prune })
        : (await planRollback(cluster, this.stack, restores)).plan;
    // The plan is older than the lock. Refusing it is no release.
    await resuming(cluster, () => requireCurrent(cluster, plan));
    this.#before = await this.#specs();
    const driver = new ReleaseDriver(cluster, lock, { timeoutMs: TIMEOUT_MS }, this.#view());
    const { applied, checkProtection } = await driver.deploy({ desired, plan, replan, restores });
    if (restores > 0) await resuming(cluster, () => requireFilesBack(cluster, this.stack));
    await checkProtection();
    for (const { kind, action, name } of plan.changes) {
      const row = kind === 'service' && action === 'unchanged' ? this.#rows.get(name) : undefined;
      if (row !== undefined) this.#show({ ...row, outcome: 'unchanged' });
    }
    const { length } = applied.services;
    const count = length === 1 ? '1 service is' : `${length} services are`;
    return { type: 'result', outcome: 'deployed', message: `${count} up to date in ${this.stack}` };
  }

  /**
   * Reads what the run has left, and corrects the rows by that. Returns the last frame.
   *
   * @throws if the result is unknown: only a manager's refusals and the library's own failures are one
   */
  async #failure(error: unknown): Promise<DeployFrame> {
    const isOwn = error instanceof ClientError && error.code !== 'unavailable';
    if (!isOwn && !REFUSALS.some((code) => hasCode(error, code))) throw error;
    const outcome = isOwn ? outcomeOf(error) : 'failed';
    if (!this.#hasChanged) return { type: 'result', outcome, message: summaryOf(error) };
    const specs = await this.#specs();
    const releases = await resuming(this.#cluster, () => listReleases(this.#cluster, this.stack));
    const changes = new Map(
      this.#planned.plan.changes
        .filter(({ kind, action }) => kind === 'service' && action !== 'kept')
        .map((change) => [change.name, change]),
    );
    for (const name of new Set([...this.#rows.keys(), ...changes.keys()])) {
      const ending = {
        change: changes.get(name),
        before: this.#before.get(name),
        now: specs.get(name),
        deployed: this.#deployed.get(name),
      };
      this.#show(finalRow(this.#rows.get(name) ?? emptyRow(name), ending));
    }
    const current = releases.find((each) => each.current);
    const isUnjudged = outcome === 'cancelled' && current?.outcome !== 'succeeded';
    const good = isUnjudged ? previousRelease(releases) : this.#good;
    const left = { release: current?.number ?? null, rollback: good?.number ?? null };
    const message = outcome === 'cancelled' ? leftText(releases) : summaryOf(error);
    return { type: 'result', outcome, message, left };
  }

  #view(): ReleaseView {
    let hasFailed = false;
    return {
      onApplied: ({ changes, services }) => {
        this.#stored(services);
        this.#set('applied', { type: 'applied', changes: changes.map(changeRow) });
      },
      // The rows keep showing why the release has failed.
      follow: (services, options) =>
        hasFailed
          ? failuresIn(followRollout(this.#cluster, services, options), services)
          : this.#follow(services, options),
      warn: (warnings) => this.#warn(warnings),
      onFailed: () => void (hasFailed = true),
      onUndo: ({ changes, warnings = [] }) => {
        const undone = changes.filter(({ action }) => action === 'updated' || action === 'removed');
        this.#set('undoing', { type: 'undoing', names: undone.map(({ name }) => name) });
        this.#warn(warnings);
      },
      onLeft: (good) => void (this.#good = good),
      linesOf: (error) => [summaryOf(error)],
    };
  }

  #stored(services: readonly RolloutTarget[]): void {
    for (const { name, digest } of services) this.#deployed.set(name, digest);
  }

  #follow(targets: readonly RolloutTarget[], options: RolloutOptions): Promise<readonly Failure[]> {
    this.#stored(targets);
    // A service of an earlier phase is judged again.
    for (const { name } of targets) this.#show(emptyRow(name));
    return failuresIn(followRollout(this.#cluster, targets, options), targets, (event) => {
      const { name } = event.service;
      this.#show(rowAfter(this.#rows.get(name) ?? emptyRow(name), event));
    });
  }
}
