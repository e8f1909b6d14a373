/** Services that answer a lasting high share of their requests with 5xx (PRB50, PRB51). */
import { skeinCommand } from '../../shared/client/diagnosis.ts';
import { awaitedPorts } from '../../shared/model/readiness.ts';
import { sampleHash } from '../../shared/model/response-samples.ts';
import { isBackend } from '../../shared/model/task-condition.ts';
import { millisOf } from '../../shared/model/time.ts';
import { RpcError } from '../../shared/rpc/errors.ts';
import type { ResponseSample, RouteCheck } from '../../shared/wire/gen/edge.ts';
import type { Service } from '../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../shared/wire/gen/services.ts';
import { ask } from './ask.ts';
import type { ProblemsContext } from './context.ts';
import { reportedEntryNodes } from './entry-nodes.ts';
import { failedOf, hasRecovered, isWidespread, lastingErrors, shareOf } from './error-share.ts';
import { aboutService } from './services/describe.ts';
import type { Found, ProblemSource, SourceReport } from './source.ts';

/** After the samples last showed it, if Skein's own request succeeds. */
const FORGET_MS = 30 * 60_000;

type Context = Pick<ProblemsContext, 'store' | 'call' | 'nowMs' | 'responseSamples'>;
type Samples = readonly ResponseSample[];

type Listed = {
  readonly found: Found;
  readonly failedPaths: ReadonlySet<number>;
  /** When the samples last showed the problem. */
  readonly confirmedMs: number;
  /** Skein's own request has failed at some time since the problem began. */
  readonly checkHasFailed: boolean;
};

const countOf = (samples: Samples, key: 'client' | 'path'): string => {
  const { size } = new Set(failedOf(samples).map((each) => each[key]));
  return `${size} ${key}${size === 1 ? '' : 's'}`;
};

function problemOf(service: Service, lasting: Samples, check: RouteCheck | undefined): Found {
  const about = aboutService(service);
  const share = `${Math.round(100 * shareOf(lasting))}% of a sample of requests got a 5xx status`;
  const own = check ? `; Skein's own request for ${check.route} got ${check.status}` : '';
  return {
    ...about,
    code: 'route-errors',
    reason: `${share}, for ${countOf(lasting, 'path')} and ${countOf(lasting, 'client')}${own}`,
    command: skeinCommand('logs', about.name),
  };
}

const pathOf = ({ route }: RouteCheck): number => sampleHash(/\/.*/.exec(route)?.[0] ?? '/');

export class RouteErrors implements ProblemSource {
  readonly subject = 'the responses of routes';
  readonly hasStacks = true;
  readonly needsLeader = true;
  readonly pollMs = 10_000;
  readonly #context: Context;
  /** By service ID. Samples expire, so only this keeps a problem when the requests stop. */
  #listed = new Map<string, Listed>();
  /** When a service's problem ended. The samples from before that must not bring it back. */
  readonly #endedMs = new Map<string, number>();

  constructor(context: Context) {
    this.#context = context;
  }

  async read(): Promise<SourceReport> {
    const nodes = (await reportedEntryNodes(this.#context)).filter(
      ({ listeners }) => listeners.length > 0,
    );
    const samples = await this.#samples(nodes.map(({ nodeId }) => nodeId));
    const ids = [...new Set([...samples.keys(), ...this.#listed.keys()])];
    for (const id of this.#endedMs.keys()) if (!samples.has(id)) this.#endedMs.delete(id);
    const serving = this.#context.store.view((view) =>
      ids.flatMap((id) => {
        const service = view.services.get(id);
        return service !== undefined && view.tasks.byService(id).some(isBackend) ? service : [];
      }),
    );
    const judged = await Promise.all(
      serving.map((service) => this.#judge(service, samples.get(service.id) ?? [])),
    );
    this.#listed = new Map(judged.flatMap((each) => (each ? [[each.found.objectId, each]] : [])));
    // `route-unreachable` describes these.
    const down = new Set(
      nodes.flatMap(({ outages }) => outages.flatMap((each) => (each.port ? each.serviceId : []))),
    );
    return { found: [...this.#listed].flatMap(([id, { found }]) => (down.has(id) ? [] : found)) };
  }

  /** From all nodes, for the services that have errors on any. */
  async #samples(nodeIds: readonly string[]): Promise<ReadonlyMap<string, Samples>> {
    if (nodeIds.length === 0) return new Map();
    const listed = [...this.#listed.keys()];
    let all = await this.#context.responseSamples(nodeIds, listed);
    const ids = new Set([...listed, ...all.map(({ serviceId }) => serviceId)]);
    if (nodeIds.length > 1 && ids.size > listed.length)
      all = await this.#context.responseSamples(nodeIds, [...ids]);
    const byService = Map.groupBy(all, ({ serviceId }) => serviceId);
    return new Map([...byService].map(([id, parts]) => [id, parts.flatMap((p) => p.samples)]));
  }

  async #judge(service: Service, samples: Samples): Promise<Listed | undefined> {
    const nowMs = this.#context.nowMs();
    const listed = this.#listed.get(service.id);
    const updatedMs = millisOf(service.updateStatus?.completedAt);
    const fromMs = Math.max(updatedMs, this.#endedMs.get(service.id) ?? 0);
    const lasting = lastingErrors(samples.filter(({ ageMs }) => nowMs - ageMs >= fromMs));
    if (listed === undefined && lasting === undefined) return undefined;
    const checks = await this.#checks(service);
    const failing = checks?.find(({ status }) => status >= 500);
    const checkHasFailed = failing !== undefined || listed?.checkHasFailed === true;
    const checkFails = checks === undefined ? checkHasFailed : failing !== undefined;
    const known =
      lasting !== undefined && isWidespread(lasting, checkFails)
        ? {
            found: problemOf(service, lasting, failing),
            failedPaths: new Set(failedOf(lasting).map(({ path }) => path)),
            confirmedMs: nowMs,
          }
        : listed;
    if (known === undefined) return undefined;
    const { failedPaths, confirmedMs } = known;
    const isRepaired =
      !checkFails &&
      (checkHasFailed ||
        checks?.some((check) => failedPaths.has(pathOf(check))) === true ||
        confirmedMs < Math.max(updatedMs, nowMs - FORGET_MS));
    if (!hasRecovered(samples, { checkFails, failedPaths, isRepaired }))
      return { ...known, checkHasFailed };
    this.#endedMs.set(service.id, nowMs);
    return undefined;
  }

  /** Undefined if there is no result in time. The samples are then judged alone. */
  async #checks({ id: serviceId, spec }: Service): Promise<readonly RouteCheck[] | undefined> {
    if (awaitedPorts(spec.annotations.labels).length === 0) return [];
    try {
      return (await ask(this.#context, SERVICES.Edge.ListRouteChecks, { serviceId })).checks;
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      return undefined;
    }
  }
}
