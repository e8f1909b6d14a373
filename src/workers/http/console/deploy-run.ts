/** Applies a plan and follows its rollout. It runs to its end even if the page is closed. */
import { requireCurrent } from '../../../shared/client/deploy/apply/apply.ts';
import type { Change, DesiredStack, Plan } from '../../../shared/client/deploy/steps.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import {
  followRollout,
  type RolloutEvent,
  type RolloutOptions,
  type RolloutTarget,
} from '../../../shared/client/rollout/rollout.ts';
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
import { type Warning, warningText } from '../../../shared/client/consequences/check.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { withStackLock } from '../../../shared/client/deploy/apply/lock.ts';
import { planDeploy } from '../../../shared/client/deploy/plan/plan.ts';
import { ReleaseDriver, type ReleaseView } from '../../../shared/client/deploy/driver.ts';
import { type Failure, failuresIn, RolloutError } from '../../../shared/client/deploy/failures.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { planRollback } from '../../../shared/client/deploy/rollback/rollback.ts';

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

/** The rows of the services have the details. */
function summaryOf(error: unknown): string {
  if (!(error instanceof RolloutError)) return whyOf(error);
  const { failures } = error;
  const more = failures.length > 1 ? `; ${failures.length} services did not converge` : '';
  return clipped(failures[0]?.error.message ?? '') + more;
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
            ? { type: 'result', outcome: outcomeOf(error), message: summaryOf(error) }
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
        const driver = new ReleaseDriver(
          cluster,
          lock,
          { timeoutMs: TIMEOUT_MS },
          this.#view(cluster),
        );
        const { applied, checkProtection } = await driver.deploy({
          desired,
          plan,
          replan,
          restores,
        });
        await checkProtection();
        const { length } = applied.services;
        const count = length === 1 ? '1 service is' : `${length} services are`;
        return frame({ type: 'result', outcome: 'deployed', message: `${count} up to date` });
      },
    );
  }

  #view(cluster: Cluster): ReleaseView {
    let warnings = 0;
    let hasFailed = false;
    const warn = (more: readonly Warning[]) => this.#warn(`warnings ${(warnings += 1)}`, more);
    return {
      onApplied: ({ changes }) =>
        this.#set('applied', frame({ type: 'applied', changes: changes.map(changeRow) })),
      // The rows keep showing why the release has failed.
      follow: (services, options) =>
        hasFailed
          ? failuresIn(followRollout(cluster, services, options), services)
          : this.#follow(cluster, services, options),
      warn,
      onFailed: () => void (hasFailed = true),
      onUndo: (plan) => warn([{ note: 'Rolling back the release' }, ...(plan.warnings ?? [])]),
      linesOf: (error) => [summaryOf(error)],
    };
  }

  #follow(
    cluster: Cluster,
    targets: readonly RolloutTarget[],
    options: RolloutOptions,
  ): Promise<readonly Failure[]> {
    const services = new Map<string, DeployedService>();
    return failuresIn(followRollout(cluster, targets, options), targets, (event) => {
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
      if (deepEqual(service, services.get(name))) return;
      services.set(name, service);
      this.#set(`service ${name}`, frame({ type: 'service', service }));
    });
  }
}
