/** Applies a plan and follows its rollout. It runs to its end even if the page is closed. */
import {
  type Applied,
  removeKeptNetworks,
  requireCurrent,
} from '../../../shared/client/deploy/apply.ts';
import type { Change, DesiredStack, Plan } from '../../../shared/client/deploy/steps.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import {
  followRollout,
  type RolloutEvent,
  type RolloutOptions,
} from '../../../shared/client/rollout.ts';
import type {
  DeployedService,
  DeployOutcome,
  PlannedChange,
} from '../../../shared/console/protocol.ts';
import { ApiError } from '../docker/errors.ts';
import { reportedFailure } from '../api/errors.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import { keepAlive } from '../keep-alive.ts';
import { frame, type FrameSource } from './event-stream.ts';
import { clipped } from './rows.ts';
import { checkedControl } from '../../../shared/client/features.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { protectionCheck, undoneWarnings } from '../../../shared/client/deploy/protection.ts';
import { deployWarnings, updatedSpecs } from '../../../shared/client/deploy/warnings.ts';
import { type Warning, warningText } from '../../../shared/client/consequences/check.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { withStackLock } from '../../../shared/client/deploy/lock.ts';
import { planDeploy } from '../../../shared/client/deploy/plan.ts';
import { applyRelease } from '../../../shared/client/deploy/record.ts';
import { resuming } from '../../../shared/client/deploy/resume.ts';
import { planRollback } from '../../../shared/client/deploy/rollback.ts';
import { knownRisks } from '../../../shared/client/data-notes.ts';
import type { StoredPhase } from '../../../shared/client/deploy/apply-phases.ts';

/** As `skein stack deploy` waits by default. */
const TIMEOUT_MS = 600_000;
const DEPLOYS_MAX = 16;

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
  details,
});

const outcomeOf = ({ code }: ClientError): DeployOutcome =>
  code === 'rolled-back' || code === 'paused' || code === 'timeout' ? code : 'failed';

function after(before: DeployedService, event: RolloutEvent): DeployedService {
  if (event.type === 'progress') {
    const { ready, wanted, problem } = event.progress;
    return { ...before, ready, wanted, reason: clipped(problem) };
  }
  if (event.type === 'task-failed') {
    const lines = event.output.lines.map((line) => clipped(line.replace(/\r?\n$/, '')));
    return {
      ...before,
      output: { task: event.task.name, lines, error: event.output.error ?? null },
    };
  }
  if (event.type === 'converged') {
    const { message = '', command = '' } = event.warning ?? {};
    return { ...before, outcome: 'deployed', reason: message, command };
  }
  const reason = clipped(event.error.message);
  const command = event.diagnosis?.command ?? '';
  return { ...before, outcome: outcomeOf(event.error), reason, command };
}

let running = 0;

export class DeployRun implements FrameSource {
  isDone = false;
  readonly #wake: () => void;
  /** The frames that have not been taken. A later one replaces an earlier one with its key. */
  readonly #pending = new Map<string, string>();
  #hasEnded = false;

  constructor({ cluster, onError }: ConsoleRequest, planned: Planned, wake: () => void) {
    if (running >= DEPLOYS_MAX) {
      throw new ApiError(
        429,
        `this manager follows its limit of ${DEPLOYS_MAX} deploys; try again later`,
      );
    }
    running += 1;
    const hold = keepAlive();
    this.#wake = wake;
    void this.#run({ ...cluster, control: checkedControl(cluster) }, planned)
      .catch((error: unknown) => {
        const { code, message } = reportedFailure(error, onError);
        // Only the library's own refusals and failures are a result. After any other error it is unknown.
        const isResult = error instanceof ClientError && error.code !== 'unavailable';
        return frame(
          isResult
            ? { type: 'result', outcome: outcomeOf(error), message }
            : { type: 'error', code, message },
        );
      })
      .then((last) => {
        running -= 1;
        hold[Symbol.dispose]();
        this.#hasEnded = true;
        return this.#set('result', last);
      });
  }

  take(): string {
    const text = [...this.#pending.values()].join('');
    this.#pending.clear();
    this.isDone = this.#hasEnded;
    return text;
  }

  #set(key: string, text: string): void {
    this.#pending.set(key, text);
    this.#wake();
  }

  #warn(key: string, warnings: readonly Warning[]): void {
    const texts = warnings.map(warningText);
    if (texts.length > 0) this.#set(key, frame({ type: 'warnings', texts }));
  }

  /** Returns the last frame. */
  #run(cluster: Cluster, { desired, plan, prune, restores = 0 }: Planned): Promise<string> {
    const stack = desired.owner.value;
    const action = restores === 0 ? 'deploy' : 'rollback';
    const onNote = (text: string): void => this.#warn('note', [{ note: text }]);
    const replan = async (): Promise<Plan> =>
      restores === 0
        ? planDeploy(cluster, desired, { prune })
        : (await planRollback(cluster, stack, restores)).plan;
    return withStackLock(
      cluster,
      { stack, action, timeoutMs: TIMEOUT_MS, onNote },
      async (lock) => {
        // The plan is older than the lock. Refusing it is no release.
        await resuming(cluster, () => requireCurrent(cluster, plan));
        const known = await resuming(cluster, () => knownRisks(cluster, desired.services));
        const { signal } = lock;
        const verify = (applied: Applied, timeoutMs: number) =>
          this.#follow(cluster, { desired, plan, known }, applied, { timeoutMs, signal });
        const awaitPhase = async ({ services, timeoutMs }: StoredPhase): Promise<void> => {
          const error = await this.#converge(cluster, services, { timeoutMs, signal });
          if (error !== undefined) throw error;
        };
        const checkProtection = await protectionCheck(cluster, desired.services);
        const { applied } = await applyRelease(cluster, lock, {
          plan,
          replan,
          restores,
          timeoutMs: TIMEOUT_MS,
          awaitPhase,
          verify,
        });
        if (prune) await resuming(cluster, () => removeKeptNetworks(cluster, desired, applied));
        await checkProtection();
        const { length } = applied.services;
        const count = length === 1 ? '1 service is' : `${length} services are`;
        return frame({ type: 'result', outcome: 'deployed', message: `${count} up to date` });
      },
    );
  }

  /** @throws ClientError if a service does not converge */
  async #follow(
    cluster: Cluster,
    {
      desired,
      plan,
      known,
    }: Pick<Planned, 'desired' | 'plan'> & { readonly known: readonly Warning[] },
    applied: Applied,
    options: RolloutOptions,
  ): Promise<void> {
    this.#set('applied', frame({ type: 'applied', changes: applied.changes.map(changeRow) }));
    const warnings = deployWarnings(cluster, desired);
    this.#warn('entry nodes', await warnings.ofEntryNodes());
    this.#warn('ports', await warnings.afterApply(applied.services.map(({ id }) => id)));
    const error = await this.#converge(cluster, applied.services, options);
    if (error !== undefined) {
      this.#warn('routes', await undoneWarnings(cluster, updatedSpecs(plan)));
      throw error;
    }
    this.#warn('volumes', await warnings.afterRollout(known));
  }

  /** Returns the error if a service does not converge. */
  async #converge(
    cluster: Cluster,
    targets: Applied['services'],
    options: RolloutOptions,
  ): Promise<ClientError | undefined> {
    const services = new Map<string, DeployedService>();
    const failures: Extract<RolloutEvent, { type: 'failed' }>[] = [];
    for await (const event of followRollout(cluster, targets, {
      rollsBackRoutes: true,
      rechecks: true,
      ...options,
    })) {
      const { name } = event.service;
      const empty = {
        name,
        outcome: null,
        ready: 0,
        wanted: 0,
        reason: '',
        command: '',
        output: null,
      };
      const service = after(services.get(name) ?? empty, event);
      if (event.type === 'failed') failures.push(event);
      if (deepEqual(service, services.get(name))) continue;
      services.set(name, service);
      this.#set(`service ${name}`, frame({ type: 'service', service }));
    }
    const cause = failures.find(({ diagnosis }) => diagnosis?.code !== 'dependency-failed');
    const { error } = cause ?? failures[0] ?? {};
    const more = failures.length > 1 ? `; ${failures.length} services did not converge` : '';
    return error && new ClientError(error.code, clipped(error.message) + more);
  }
}
