/** Applies a plan phase by phase, and continues after a leader change without running a job twice (RLS9). */
import type { Cluster } from '../../cluster.ts';
import { ClientError, hasClientCode } from '../../errors.ts';
import { type Applied, apply } from './apply.ts';
import { awaitAttempts } from './attempts.ts';
import type { StackLock } from './lock.ts';
import { awaitServers } from './new-servers.ts';
import { partOf, withoutStepsOf } from '../plan/phases.ts';
import { resuming } from './resume.ts';
import type { Plan, PlannedService } from '../steps.ts';

/** A phase whose changes are stored. */
export type StoredPhase = {
  /** The jobs that run now. Empty if the phase only stores what later ones depend on. */
  readonly jobs: readonly string[];
  /** What must converge before the next phase, for `followRollout`. */
  readonly services: readonly PlannedService[];
  /** What is left of the timeout; 0 without a limit. */
  readonly timeoutMs: number;
  /** For `followRollout`, so that a wait that it does not count is not charged to the later phases. */
  readonly onTimeLeft?: (leftMs: number) => void;
};

export type PhaseOptions = {
  readonly plan: Plan;
  /** Makes the plan again, for each later phase and after a leader change. */
  readonly replan: () => Promise<Plan>;
  /**
   * Waits for a phase's services, and throws if they fail. The services that wait for a job are then left as they
   * are. Without this function all changes are stored at once.
   */
  readonly awaitPhase?: ((phase: StoredPhase) => Promise<void>) | undefined;
  /** The services whose removal is left to the end of the release. */
  readonly retired?: readonly string[] | undefined;
};

/** The spec version from which the plan updates a service; undefined if it does not. */
const versionOf = ({ steps }: Plan, name: string): number | undefined =>
  steps.flatMap((step) => (step.name === name && 'specVersion' in step ? step.specVersion : []))[0];

/** Stores parts of a plan. Each part after the first comes from a new plan, which has only the steps that are left. */
class Parts {
  /** The jobs whose run this deploy has started or taken over. A new plan would run them again if they have failed. */
  readonly #begun = new Set<string>();
  readonly #cluster: Cluster;
  readonly #lock: StackLock;
  readonly #options: PhaseOptions;
  #isFirst = true;

  constructor(cluster: Cluster, lock: StackLock, options: PhaseOptions) {
    this.#cluster = cluster;
    this.#lock = lock;
    this.#options = options;
  }

  /**
   * @param timeoutMs 0 for no limit
   * @param names the services to store; by default all that are left
   */
  async store(timeoutMs: number, names?: ReadonlySet<string>): Promise<Applied> {
    const options = {
      ...this.#lock,
      deadlineMs: this.#cluster.clock.nowMs() + (timeoutMs || Infinity),
    };
    const jobs = (this.#options.plan.jobs ?? []).filter((name) => names?.has(name) ?? true);
    let sent: Plan | undefined;
    const attempt = async (): Promise<Applied> => {
      const plan = await this.#plan();
      // The last call before an outage may or may not have taken effect.
      for (const name of jobs) {
        const version = versionOf(plan, name);
        if (sent !== undefined && version !== undefined && version !== versionOf(sent, name))
          this.#begun.add(name);
      }
      sent = plan;
      const left = withoutStepsOf(plan, this.#begun.union(new Set(this.#options.retired)));
      return apply(this.#cluster, names === undefined ? left : partOf(left, names), options);
    };
    const applied = await resuming(this.#cluster, attempt, this.#lock);
    for (const name of jobs) this.#begun.add(name);
    return applied;
  }

  async #plan(): Promise<Plan> {
    if (!this.#isFirst) {
      // The lock may have expired meanwhile.
      await this.#lock.confirm();
      return this.#options.replan();
    }
    this.#isFirst = false;
    return this.#options.plan;
  }
}

/** @param leftMs what is left of the timeout; 0 without a limit */
export async function applyPhases(
  cluster: Cluster,
  lock: StackLock,
  options: PhaseOptions & Required<Pick<StoredPhase, 'onTimeLeft'>>,
  leftMs: () => number,
): Promise<Applied> {
  const { plan, awaitPhase, onTimeLeft } = options;
  const parts = new Parts(cluster, lock, options);
  const changed = new Set(plan.services.flatMap((each) => (each.acceptsRollback ? [] : each.name)));
  const first = new Map(plan.services.map((each) => [each.name, each]));
  // To a later plan, the objects that an earlier one changed look untouched.
  const planned = ({ services }: Applied): PlannedService[] =>
    services.map((each) => ({
      ...first.get(each.name),
      ...each,
      ...(changed.has(each.name) && { acceptsRollback: false }),
    }));
  for (const { services: names, awaits, jobs, areNew } of (awaitPhase && plan.phases) ?? []) {
    // Storing a job would stop the attempt that an earlier deploy has left running.
    const replaced = plan.services.filter(({ name }) => jobs.includes(name) && changed.has(name));
    await awaitAttempts(cluster, lock, replaced, leftMs());
    const applied = await parts.store(leftMs(), new Set(names));
    const services = planned(applied).filter(({ name }) => awaits.includes(name));
    try {
      await awaitPhase?.({ jobs, services, timeoutMs: leftMs(), onTimeLeft });
      if (areNew) await awaitServers(cluster, lock, services, leftMs());
    } catch (cause) {
      lock.onNote?.('The remaining changes were not applied, so those services run as before');
      if (!hasClientCode(cause, 'interrupted')) throw cause;
      const text = 'the deploy was interrupted; deploy again to finish it';
      throw new ClientError('interrupted', text, { cause });
    }
  }
  const applied = await parts.store(leftMs());
  const busy = applied.changes.filter(
    ({ action, kind }) => action === 'kept' && kind === 'network',
  );
  return {
    changes: plan.changes.map(
      (change) =>
        busy.find(({ kind, name }) => kind === change.kind && name === change.name) ?? change,
    ),
    services: planned(applied),
  };
}
