/** Services that answer a lasting high share of their requests with 5xx, or not at all (PRB50, PRB51, PRB52). */
import { checkedText } from '../../shared/client/diagnose-routes.ts';
import { skeinCommand } from '../../shared/client/diagnosis.ts';
import { labelledRoutes } from '../../shared/model/http-routes.ts';
import { awaitedPorts } from '../../shared/model/readiness.ts';
import { sampleHash, SAMPLES } from '../../shared/model/response-samples.ts';
import { isBackend } from '../../shared/model/task-condition.ts';
import { millisOf } from '../../shared/model/time.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import type { ResponseSample, RouteCheck, ServiceSamples } from '../../shared/wire/gen/edge.ts';
import type { Service } from '../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../shared/wire/gen/services.ts';
import { ask } from './ask.ts';
import { censusOf } from './conditions/census.ts';
import type { ProblemsContext } from './context.ts';
import { reportedEntryNodes } from './entry-nodes.ts';
import {
  areNearlyAllFailed,
  failedOf,
  hasRecovered,
  isWidespread,
  lastingErrors,
  pathsOf,
  shareOf,
} from './error-share.ts';
import { InheritedProblems } from './inherited.ts';
import { aboutService } from './services/describe.ts';
import type { Found, ProblemSource, SourceReport } from './source.ts';

/** After the samples last showed it, if Skein's own request succeeds. */
const FORGET_MS = 30 * 60_000;
const POLL_MS = { usual: 10_000, afterUpdate: 500 } as const;

type Context = Pick<ProblemsContext, 'store' | 'call' | 'nowMs' | 'responseSamples'>;
type Samples = readonly ResponseSample[];

type Listed = {
  readonly found: Found;
  /** Empty if the problem is known only from an alert. */
  readonly failedPaths: ReadonlySet<number>;
  /** When the samples last showed the problem. */
  readonly confirmedMs: number;
  /** When Skein's own request last failed; 0 if not since the problem began. */
  readonly checkFailedMs: number;
};

/** Skein's own requests. Both fields are empty if they could not be made. */
type Check = {
  /** Completes "Skein's own request". */
  readonly failure?: string;
  readonly passed: readonly RouteCheck[];
};

const countOf = (samples: Samples, key: 'client' | 'path'): string => {
  const { size } = new Set(failedOf(samples).map((each) => each[key]));
  return `${size} ${key}${size === 1 ? '' : 's'}`;
};

function problemOf(service: Service, reason: string): Found {
  const about = aboutService(service);
  return { ...about, code: 'route-errors', reason, command: skeinCommand('logs', about.name) };
}

function shownProblem(
  service: Service,
  lasting: Samples,
  hangs: boolean,
  { failure }: Check,
): Found {
  const result = `a 5xx status${hangs ? ' or no response' : ''}`;
  const share = `${Math.round(100 * shareOf(lasting))}% of a sample of requests got ${result}`;
  const own = failure === undefined ? '' : `; Skein's own request ${failure}`;
  const reason = `${share}, for ${countOf(lasting, 'path')} and ${countOf(lasting, 'client')}${own}`;
  // A route that still answers in part does not fail, so its service is only degraded.
  return { ...problemOf(service, reason), ...(!areNearlyAllFailed(lasting) && { routes: [] }) };
}

const inheritedProblem = (service: Service, nowMs: number): Listed => ({
  found: problemOf(service, 'requests kept failing, and are not known to succeed again'),
  failedPaths: new Set(),
  confirmedMs: nowMs,
  checkFailedMs: 0,
});

const updatedMsOf = (service: Service | undefined): number =>
  millisOf(service?.updateStatus?.completedAt);

const pathOf = ({ route }: RouteCheck): number => sampleHash(/\/.*/.exec(route)?.[0] ?? '/');

export class RouteErrors implements ProblemSource {
  readonly subject = 'the responses of routes';
  readonly hasStacks = true;
  readonly needsLeader = true;
  readonly #context: Context;
  readonly #inherited = new InheritedProblems('route-errors');
  /** By service ID. Samples expire, so only this keeps a problem when the requests stop. */
  #listed = new Map<string, Listed>();
  /** When a service's problem ended. The samples from before that must not bring it back. */
  readonly #endedMs = new Map<string, number>();
  /** The last completed update of each listed service, as of the last `read`. */
  #updatedMs = new Map<string, number>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** The deploy of a fix waits for the next report. */
  get pollMs(): number {
    const isOutdated = this.#context.store.view((view) =>
      this.#updatedMs.entries().some(([id, ms]) => updatedMsOf(view.services.get(id)) > ms),
    );
    return isOutdated ? POLL_MS.afterUpdate : POLL_MS.usual;
  }

  async read(): Promise<SourceReport> {
    const { store, nowMs } = this.#context;
    const nodes = (await reportedEntryNodes(this.#context)).filter(
      ({ listeners }) => listeners.length > 0,
    );
    store.view((view) => {
      for (const service of this.#inherited.take(view).flatMap((id) => view.services.get(id) ?? []))
        this.#listed.getOrInsert(service.id, inheritedProblem(service, nowMs()));
    });
    const samples = await this.#samples(nodes.map(({ nodeId }) => nodeId));
    for (const id of this.#endedMs.keys()) if (!samples.has(id)) this.#endedMs.delete(id);
    // `route-unreachable` describes these.
    const down = new Set(
      nodes.flatMap(({ outages }) => outages.flatMap((each) => (each.port ? each.serviceId : []))),
    );
    const routed = store.view((view) =>
      [...new Set([...samples.keys(), ...this.#listed.keys()])].flatMap((id) => {
        const service = view.services.get(id);
        if (service === undefined || censusOf(service, view).isIdle) return [];
        if (labelledRoutes(service.spec.annotations.labels).length === 0) return [];
        return { service, isReached: !down.has(id) && view.tasks.byService(id).some(isBackend) };
      }),
    );
    const judged = await Promise.all(
      routed.map(async ({ service, isReached }) =>
        isReached
          ? this.#judge(service, samples.get(service.id) ?? [])
          : this.#listed.get(service.id),
      ),
    );
    this.#listed = new Map(judged.flatMap((each) => (each ? [[each.found.objectId, each]] : [])));
    this.#updatedMs = new Map(
      routed
        .filter(({ service }) => this.#listed.has(service.id))
        .map(({ service }) => [service.id, updatedMsOf(service)]),
    );
    return { found: Array.from(this.#listed.values(), ({ found }) => found) };
  }

  /** From all nodes, for the services that have errors on any. */
  async #samples(nodeIds: readonly string[]): Promise<ReadonlyMap<string, ServiceSamples[]>> {
    if (nodeIds.length === 0) return new Map();
    const listed = [...this.#listed.keys()];
    let all = await this.#context.responseSamples(nodeIds, listed);
    const ids = new Set([...listed, ...all.map(({ serviceId }) => serviceId)]);
    if (nodeIds.length > 1 && ids.size > listed.length)
      all = await this.#context.responseSamples(nodeIds, [...ids]);
    return Map.groupBy(all, ({ serviceId }) => serviceId);
  }

  async #judge(service: Service, parts: readonly ServiceSamples[]): Promise<Listed | undefined> {
    const nowMs = this.#context.nowMs();
    const listed = this.#listed.get(service.id);
    const updatedMs = updatedMsOf(service);
    const since = (fromMs: number, all: Samples): Samples =>
      all.filter(({ ageMs }) => nowMs - ageMs >= fromMs);
    const answered = since(
      updatedMs,
      parts.flatMap((part) => part.samples),
    );
    const abandoned = since(
      updatedMs,
      parts.flatMap((part) => part.abandoned),
    );
    const withAbandoned = [...answered, ...abandoned.map((each) => ({ ...each, failed: true }))];
    const lastingOf = (all: Samples): Samples | undefined =>
      lastingErrors(since(this.#endedMs.get(service.id) ?? 0, all));
    if (listed === undefined && lastingOf(withAbandoned) === undefined) return undefined;

    const check = await this.#check(service);
    const checkFailedMs = check.failure === undefined ? (listed?.checkFailedMs ?? 0) : nowMs;
    const checkFails = checkFailedMs > 0 && check.passed.length === 0;
    // Clients also leave long polls and slow pages, so that counts only if Skein's own request has just failed too.
    const hangs = abandoned.length > 0 && (checkFails || nowMs - checkFailedMs < SAMPLES.periodMs);
    const samples = hangs ? withAbandoned : answered;
    const onceGoodPaths = new Set(parts.flatMap((part) => part.onceGoodPaths));
    const lasting = lastingOf(samples);
    const isShown = lasting !== undefined && isWidespread(lasting, { checkFails, onceGoodPaths });
    const known = isShown
      ? {
          found: shownProblem(service, lasting, hangs, check),
          failedPaths: pathsOf(failedOf(lasting)),
          confirmedMs: nowMs,
        }
      : listed;
    if (known === undefined) return undefined;

    const { failedPaths, confirmedMs } = known;
    const showsRepair = (passed: RouteCheck): boolean =>
      checkFailedMs > 0 ||
      (failedPaths.size === 0 ? passed.status < 400 : failedPaths.has(pathOf(passed)));
    const isRepaired =
      !checkFails &&
      (check.passed.some(showsRepair) || confirmedMs < Math.max(updatedMs, nowMs - FORGET_MS));
    if (!hasRecovered(samples, { checkFails, onceGoodPaths, failedPaths, isRepaired }))
      return { ...known, checkFailedMs };
    this.#endedMs.set(service.id, nowMs);
    return undefined;
  }

  async #check({ id: serviceId, spec }: Service): Promise<Check> {
    if (awaitedPorts(spec.annotations.labels).length === 0) return { passed: [] };
    try {
      const method = SERVICES.Edge.ListRouteChecks;
      const { checks } = await ask(this.#context, method, { serviceId }, SAMPLES.hangMs);
      const failed = checks.find(({ status }) => status >= 500);
      if (failed === undefined) return { passed: checks };
      return { failure: `for ${checkedText(failed)} got ${failed.status}`, passed: [] };
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (error.code !== Code.DEADLINE_EXCEEDED) return { passed: [] };
      return { failure: `got no response in ${SAMPLES.hangMs / 1000} seconds`, passed: [] };
    }
  }
}
