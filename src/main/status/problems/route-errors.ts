/** Services whose requests worked before and now keep failing, or that fail as a whole (PRB50 to PRB52, PRB90). */
import { checkedText } from '../../../shared/client/diagnosis/diagnose-routes.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { labelledRoutes, TIMEOUT_ADVICE } from '../../../shared/model/routes/http-routes.ts';
import { awaitedPorts } from '../../../shared/model/readiness.ts';
import { CLIENT_CLOSED } from '../../../shared/model/monitoring/request-log.ts';
import { FAILING, SAMPLES } from '../../../shared/model/monitoring/response-samples.ts';
import { isBackend } from '../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { ServiceSamples } from '../../../shared/wire/gen/edge.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import {
  type Broken,
  brokenRequests,
  brokenText,
} from '../../../shared/model/monitoring/broken-requests.ts';
import { servicesOf } from '../../workloads/releases/snapshot.ts';
import type { View } from '../../cluster/store/view.ts';
import { ask } from './ask.ts';
import { censusOf } from './conditions/census.ts';
import type { ProblemsContext } from './context.ts';
import { reportedEntryNodes } from './network/entry-nodes.ts';
import {
  allFailedForMs,
  areWidespread,
  errorsGoOn,
  frequentErrors,
  lastingSamples,
  LATEST,
  prevailingErrors,
} from './error-share.ts';
import { InheritedProblems } from './inherited.ts';
import { releaseAdvice } from './running-release.ts';
import { aboutService } from './services/describe.ts';
import type { Found, ProblemSource, SourceReport } from './source.ts';

const POLL_MS = { usual: 10_000, afterUpdate: 500 } as const;
const NAMED_MAX = 5;
/** Intermittent failures have ceased after so many of their mean intervals. A shorter pause may be chance. */
const QUIET = { intervals: 9, maxMs: 120_000 } as const;

type Context = Pick<ProblemsContext, 'store' | 'call' | 'nowMs' | 'responseSamples'>;

type Listed = {
  readonly found: Found;
  /** Of the broken requests. Empty if none is known to have worked. */
  readonly names: readonly string[];
  /** When a request last failed. */
  readonly failedMs: number;
  /** How long no request must fail before a success is a recovery. */
  readonly quietMs?: number;
  /** Skein's own request has failed too, so its success shows a repair. Unknown for an inherited problem. */
  readonly checkFailed?: boolean;
};

/** Skein's own requests. It is empty if they could not be made. `failure` completes "Skein's own request". */
type Check = { readonly failure?: string; readonly hasPassed?: boolean };

function problemOf(service: Service, reason: string): Found {
  const about = aboutService(service);
  return { ...about, code: 'route-errors', reason, command: skeinCommand('logs', about.name) };
}

function brokenProblem(service: Service, broken: Broken[]): Found {
  const named = broken.slice(0, NAMED_MAX).map(brokenText);
  const more = broken.length > NAMED_MAX ? ', and others' : '';
  const advice = broken.some(({ timedOut }) => timedOut) ? `; ${TIMEOUT_ADVICE}` : '';
  const reason = `requests that worked before keep failing: ${named.join(', ')}${more}${advice}`;
  const logged = broken.some(({ status }) => status > 0) ? '5xx' : String(CLIENT_CLOSED);
  const command = skeinCommand(
    'logs',
    '--requests',
    '--status',
    logged,
    service.spec.annotations.name,
  );
  return { ...problemOf(service, reason), command };
}

const inheritedProblem = (service: Service, nowMs: number): Listed => ({
  found: problemOf(service, 'requests kept failing, and are not known to succeed again'),
  names: [],
  failedMs: nowMs,
});

/** Any service of the stack may be the one that was repaired. */
function updatedMsOf(view: View, serviceId: string): number {
  const service = view.services.get(serviceId);
  const stack = service && stackOf(service);
  const all = stack === undefined ? [service] : servicesOf(view, stack);
  return Math.max(0, ...all.map((each) => millisOf(each?.updateStatus?.completedAt)));
}

function worksAgain({ names, failedMs }: Listed, part: ServiceSamples, nowMs: number): boolean {
  const isLater = (ageMs: number): boolean => nowMs - ageMs > failedMs;
  return names.length === 0
    ? part.samples.some(({ failed, ageMs }) => !failed && isLater(ageMs))
    : part.requests.some(({ name, goodAgeMs }) => names.includes(name) && isLater(goodAgeMs));
}

/** 0 unless the requests fail between successes. */
function quietMsOf(broken: readonly Broken[], parts: readonly ServiceSamples[]): number {
  const requests = parts.flatMap((part) => part.requests);
  const intervals = broken.map(({ name, goodAgeMs, firstAgeMs, lastAgeMs }) => {
    const repeats = requests.reduce((n, each) => n + (each.name === name ? each.repeats : 0), 0);
    return goodAgeMs < firstAgeMs && repeats > 0 ? (firstAgeMs - lastAgeMs) / repeats : 0;
  });
  return Math.min(QUIET.maxMs, QUIET.intervals * Math.max(0, ...intervals));
}

/** The problem, if its intermittent failures continue. */
function stillIntermittent(
  listed: Listed,
  parts: readonly ServiceSamples[],
  nowMs: number,
  updatedMs: number,
): Listed | undefined {
  if (!listed.quietMs || listed.failedMs <= updatedMs) return undefined;
  const failedMs = parts
    .flatMap(({ requests }) => requests)
    .filter(
      ({ name, familiar, repeats }) => listed.names.includes(name) && (familiar || repeats > 0),
    )
    .reduce((ms, { lastAgeMs }) => Math.max(ms, nowMs - lastAgeMs), listed.failedMs);
  return nowMs - failedMs < listed.quietMs ? { ...listed, failedMs } : undefined;
}

export class RouteErrors implements ProblemSource {
  readonly subject = 'the responses of routes';
  readonly hasStacks = true;
  readonly needsLeader = true;
  readonly #context: Context;
  readonly #inherited = new InheritedProblems('route-errors');
  /** By service ID. This keeps a problem when its samples expire, or an entry node restarts. */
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
      this.#updatedMs.entries().some(([id, ms]) => updatedMsOf(view, id) > ms),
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
    const nodeIds = nodes.map(({ nodeId }) => nodeId);
    const parts = await this.#context.responseSamples(nodeIds, {
      serviceIds: [...this.#listed.keys()],
      names: [...this.#listed.values()].flatMap(({ names }) => names),
    });
    const samples = Map.groupBy(parts, ({ serviceId }) => serviceId);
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
        const isReached = !down.has(id) && view.tasks.byService(id).some(isBackend);
        return { service, isReached, updatedMs: updatedMsOf(view, id) };
      }),
    );
    const judged = await Promise.all(
      routed.map(async ({ service, isReached, updatedMs }) =>
        isReached
          ? this.#judge(service, samples.get(service.id) ?? [], updatedMs)
          : this.#listed.get(service.id),
      ),
    );
    this.#listed = new Map(judged.flatMap((each) => (each ? [[each.found.objectId, each]] : [])));
    this.#updatedMs = new Map(
      routed
        .filter(({ service }) => this.#listed.has(service.id))
        .map(({ service, updatedMs }) => [service.id, updatedMs]),
    );
    return { found: Array.from(this.#listed.values(), ({ found }) => found) };
  }

  async #judge(
    service: Service,
    parts: readonly ServiceSamples[],
    updatedMs: number,
  ): Promise<Listed | undefined> {
    const nowMs = this.#context.nowMs();
    const listed = this.#listed.get(service.id);
    const maxAgeMs = nowMs - Math.max(updatedMs, this.#endedMs.get(service.id) ?? 0);
    const broken = brokenRequests(parts, service.id).filter(
      ({ confirmed, lastAgeMs }) => confirmed && lastAgeMs < maxAgeMs,
    );
    const sampled = (key: 'samples' | 'abandoned') =>
      parts.flatMap((part) => part[key]).filter(({ ageMs }) => ageMs < maxAgeMs);
    const hung = sampled('abandoned').map((each) => ({ ...each, failed: true }));
    const withHung = [...sampled('samples'), ...hung];
    const needsCheck =
      prevailingErrors(withHung).length + lastingSamples(withHung).length > 0 ||
      (listed !== undefined && listed.checkFailed !== false);
    const { failure, hasPassed = false } = needsCheck ? await this.#check(service) : {};
    const checkFails = failure !== undefined;
    // Clients also leave long polls and slow pages, so that counts only if Skein's own request fails too.
    const samples = checkFails ? withHung : sampled('samples');
    const prevailing = prevailingErrors(samples);
    const isRepaired = listed?.checkFailed === true && hasPassed;
    const isDown = checkFails ? prevailing.length > 0 : !isRepaired && areWidespread(prevailing);
    const onceGoodPaths = new Set(parts.flatMap((part) => part.onceGoodPaths));
    const errors = isDown ? prevailing : frequentErrors(samples, checkFails, onceGoodPaths);
    // With one broken replica, Skein's own request passes now and then.
    const goesOn = errorsGoOn(samples);
    const answersSome =
      !checkFails && sampled('samples').some(({ failed, ageMs }) => !failed && ageMs < LATEST.ms);

    if (broken.length > 0 || (errors.length > 0 && (!isRepaired || goesOn))) {
      const problem =
        broken.length > 0
          ? brokenProblem(service, broken)
          : problemOf(
              service,
              `${isDown ? 'most' : 'many'} requests get a 5xx status or no response`,
            );
      const ages =
        broken.length > 0
          ? broken.flatMap(({ firstAgeMs, lastAgeMs }) => [firstAgeMs, lastAgeMs])
          : errors.map(({ ageMs }) => ageMs);
      const own = checkFails ? `; Skein's own request ${failure}` : '';
      const advice = this.#context.store.view((view) => releaseAdvice(view, problem.stack));
      const found = {
        ...problem,
        sinceMs: Math.min(nowMs - Math.max(...ages), listed?.found.sinceMs ?? Infinity),
        reason: problem.reason + own + advice,
        // A route that still answers in part does not fail, so its service is only degraded.
        ...(!isDown || answersSome
          ? { routes: [] }
          : { downSinceMs: nowMs - allFailedForMs(samples) }),
      };
      const names = broken.map(({ name }) => name);
      const checkFailed = checkFails || (names.length === 0 && listed?.checkFailed === true);
      const quietMs = listed?.quietMs ?? quietMsOf(broken, parts);
      return { found, names, failedMs: nowMs - Math.min(...ages), checkFailed, quietMs };
    }
    if (listed === undefined) return undefined;
    const lasting = stillIntermittent(listed, parts, nowMs, updatedMs);
    if (lasting !== undefined) return lasting;
    const isOver =
      parts.some((part) => worksAgain(listed, part, nowMs)) ||
      (listed.checkFailed !== false && hasPassed) ||
      (!checkFails && listed.failedMs <= Math.max(updatedMs, nowMs - FAILING.forgetMs));
    if (!isOver || (listed.names.length === 0 && goesOn)) return listed;
    this.#endedMs.set(service.id, nowMs);
    return undefined;
  }

  async #check({ id: serviceId, spec }: Service): Promise<Check> {
    if (awaitedPorts(spec.annotations.labels).length === 0) return {};
    try {
      const method = SERVICES.Edge.ListRouteChecks;
      const { checks } = await ask(this.#context, method, { serviceId }, SAMPLES.hangMs);
      const failed = checks.find(({ status }) => status >= 500);
      if (failed === undefined) return { hasPassed: checks.length > 0 };
      return { failure: `for ${checkedText(failed)} got ${failed.status}` };
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (error.code !== Code.DEADLINE_EXCEEDED) return {};
      return { failure: `got no response in ${SAMPLES.hangMs / 1000} seconds` };
    }
  }
}
