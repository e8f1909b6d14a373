/** A rollout's last check: a service whose tasks have converged must also serve, as the managers judge it. */
import { isJob } from '../../model/checks/service-checks.ts';
import { isCrash } from '../../model/monitoring/problems.ts';
import { startTimeoutMsOf } from '../../model/readiness.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { Cluster } from '../cluster.ts';
import { isOneOff, type Judgement } from './convergence.ts';
import { type Diagnosis, serviceObject, skeinCommand } from '../diagnosis/diagnosis.ts';
import { type Condition, serviceConditions } from '../service-conditions.ts';

/**
 * How long to wait for nodes to replace stale reports, such as those about the previous tasks or a port that was not
 * yet open.
 */
const SETTLE_MS = 10_000;
/**
 * The longer wait for `route-errors`, which stays listed for a minute after the last 5xx, even if that came from a
 * starting task.
 */
const ERRORS_SETTLE_MS = 90_000;
const CHECK_EVERY_MS = 500;

export type Candidate = { readonly service: Service; readonly judgement: Judgement };

/** Whether to check that the service serves. Jobs are skipped, because their condition describes earlier runs. */
const isToServe = ({ service, judgement }: Candidate): boolean =>
  judgement.outcome === 'converged' && judgement.ready > 0 && !isJob(service.spec);

const isOfVisitors = ({ code }: Condition['causes'][number]): boolean => code === 'route-errors';

function failureOf(service: Service, condition: Condition): Diagnosis | undefined {
  const { state, ready, endpoints, causes } = condition;
  // A one-off service without ready tasks has completed, unless a task has crashed.
  if (ready === 0 && isOneOff(service) && !causes.some(({ code }) => isCrash(code)))
    return undefined;
  // The nodes' own settings turn routes off, which no release can change. The CLI warns about that.
  if (ready > 0 && causes.some(({ cause }) => cause === 'listeners-off')) return undefined;
  // The user has turned off the wait for the routes' ports.
  const skipsWait = startTimeoutMsOf(service.spec.annotations.labels) === 0;
  if (ready > 0 && skipsWait && causes.some(({ code }) => code === 'port-closed')) return undefined;
  const failing = endpoints.filter((endpoint) => endpoint.state === 'fails');
  const route = failing.find(({ kind }) => kind === 'route');
  if (route === undefined && state !== 'down') return undefined;
  const object = serviceObject(service);
  const endpoint = ready === 0 ? undefined : (route ?? failing[0]);
  const [cause] = causes;
  return {
    code: endpoint && causes.some(isOfVisitors) ? 'requests-failing' : 'not-serving',
    object,
    message: endpoint
      ? `${endpoint.kind} ${endpoint.name} fails: ${endpoint.reason}`
      : (cause?.reason ?? 'no task serves'),
    command: cause?.command || skeinCommand('service', 'ps', '--no-trunc', object.name),
  };
}

/**
 * The causes that give a warning instead of failing the rollout. A published port may be optional, tasks need not reach
 * each other, a route may fail only in part, and a long-running task that has exited may have finished its work.
 */
const WARNED = [
  'port-closed',
  'network-split',
  'route-errors',
  'stopped',
  'port-not-served',
  'port-blocked',
] as const;

function warningOf(service: Service, { causes, endpoints }: Condition): Diagnosis | undefined {
  // A port that no host serves has been reported before the rollout.
  const isReported = endpoints.some(({ kind, state }) => kind === 'port' && state === 'fails');
  const [warning] = WARNED.flatMap((code) =>
    causes
      .filter((cause) => cause.code === code && !(isReported && code === 'port-not-served'))
      .map(({ reason: message, command }) => ({
        code: code === 'stopped' ? ('task-stopped' as const) : code,
        object: serviceObject(service),
        message,
        command,
      })),
  );
  return warning;
}

/** The warning about crashes that have not failed the rollout, such as those of tasks from before the change (RLS34). */
function crashWarningOf(service: Service, { causes }: Condition): Diagnosis | undefined {
  const crash = causes.find(({ code }) => isCrash(code));
  if (crash === undefined) return undefined;
  // An unhealthy background worker keeps running, so running does not show that it has recovered.
  const message =
    crash.code === 'unhealthy'
      ? `"skein problems" lists it as unhealthy: ${crash.reason}`
      : `it runs now, but "skein problems" still lists it as ${crash.code}: ${crash.reason}`;
  return { code: 'task-failed', object: serviceObject(service), message, command: crash.command };
}

/** The managers know whether earlier crashes are recent, so the client's clock is never compared with theirs (RLS34). */
function recoveryOf(
  judgement: Judgement,
  { causes }: Condition,
  nowMs: number,
): Judgement | undefined {
  const crash = causes.find(({ code }) => isCrash(code));
  if (crash === undefined || nowMs >= (judgement.recoveredAtMs ?? nowMs)) return undefined;
  const problem = `its tasks have failed recently: ${crash.reason}`;
  return { ...judgement, outcome: 'waiting', problem, recheckAtMs: nowMs + CHECK_EVERY_MS };
}

export class LastCheck {
  /** By service ID. */
  readonly warnings = new Map<string, Diagnosis | undefined>();
  readonly crashWarnings = new Map<string, Diagnosis | undefined>();
  readonly #cluster: Pick<Cluster, 'problems' | 'clock'>;
  readonly #signal: AbortSignal | undefined;
  readonly #failingSinceMs = new Map<string, number>();

  constructor(cluster: Pick<Cluster, 'problems' | 'clock'>, signal: AbortSignal | undefined) {
    this.#cluster = cluster;
    this.#signal = signal;
  }

  /**
   * By service ID, the judgements that replace `converged`. A manager without conditions changes none.
   *
   * @param candidates all services of this round
   */
  async judge(candidates: readonly Candidate[]): Promise<ReadonlyMap<string, Judgement>> {
    const checked = candidates.filter(isToServe);
    const serviceIds = checked.map(({ service }) => service.id);
    const conditions = await serviceConditions(this.#cluster, { serviceIds, signal: this.#signal });
    const nowMs = this.#cluster.clock.nowMs();
    const changed = new Map<string, Judgement>();
    const doubted = new Set<string>();
    for (const { service, judgement } of checked) {
      const condition = conditions?.get(service.id);
      this.warnings.set(service.id, condition && warningOf(service, condition));
      const crash = condition && crashWarningOf(service, condition);
      // The crash may be newer than the judgement of the tasks, which must then be made again.
      if (crash !== undefined && this.crashWarnings.get(service.id) === undefined)
        changed.set(service.id, { ...judgement, outcome: 'waiting', recheckAtMs: nowMs });
      this.crashWarnings.set(service.id, crash);
      const failure = condition && failureOf(service, condition);
      // The change may have repaired these requests, which the leader notices a moment later.
      const warning = this.warnings.get(service.id);
      const diagnosis = failure ?? (warning?.code === 'route-errors' ? warning : undefined);
      if (diagnosis === undefined) {
        const recovery = condition && recoveryOf(judgement, condition, nowMs);
        if (recovery !== undefined) changed.set(service.id, recovery);
        continue;
      }
      doubted.add(service.id);
      const sinceMs = this.#failingSinceMs.getOrInsert(service.id, nowMs);
      if (failure === undefined && nowMs - sinceMs >= SETTLE_MS) continue;
      const hasErrors = condition?.causes.some(isOfVisitors) === true;
      changed.set(service.id, {
        ...judgement,
        outcome:
          nowMs - sinceMs < (hasErrors ? ERRORS_SETTLE_MS : SETTLE_MS) ? 'waiting' : 'failed',
        problem: diagnosis.message,
        diagnosis,
        recheckAtMs: nowMs + CHECK_EVERY_MS,
      });
    }
    for (const { service } of candidates)
      if (!doubted.has(service.id)) this.#failingSinceMs.delete(service.id);
    return changed;
  }
}
