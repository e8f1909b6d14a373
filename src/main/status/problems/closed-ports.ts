/** Routed and published TCP ports on which serving tasks do not listen, as the nodes' port probes report them. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { portsOfService } from '../../../shared/client/diagnosis/published-ports.ts';
import { ANY_ROUTE } from '../../../shared/model/routes/http-routes.ts';
import { routedPorts } from '../../../shared/model/routes/routed-ports.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { ClosedPorts, ProbeSummary } from '../../../shared/wire/gen/routes.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { type PortConfig, PortConfigProtocol } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';
import { askForReports } from './ask.ts';
import { censusOf } from './conditions/census.ts';
import type { ProblemsContext } from './context.ts';
import { InheritedProblems } from './inherited.ts';
import { aboutService } from './services/describe.ts';
import type { Found, ProblemSource, SourceReport } from './source.ts';

const PORTS_NAMED_MAX = 5;
/** How long a problem stays while some tasks serve and not all are reported on. */
const SILENCE_MS = 60_000;

export const tcpPortsOf = (service: Service): PortConfig[] =>
  portsOfService(service).filter(({ protocol }) => protocol === PortConfigProtocol.TCP);

const declaredPorts = (service: Service): ReadonlySet<number> =>
  new Set([
    ...routedPorts(service.spec.annotations.labels),
    ...tcpPortsOf(service).map(({ targetPort }) => targetPort),
  ]);

/** By service ID. Without IDs, for the services that have a lasting closed port. */
export async function reportedProbes(
  context: Pick<ProblemsContext, 'call'>,
  serviceIds: readonly string[] = [],
): Promise<ReadonlyMap<string, readonly ProbeSummary[]>> {
  const response = await askForReports(context, SERVICES.Routes.ListProbes, { serviceIds });
  return Map.groupBy(response?.summaries ?? [], ({ serviceId }) => serviceId);
}

function portsText(ports: readonly number[]): string {
  const more = ports.length > PORTS_NAMED_MAX ? ` and ${ports.length - PORTS_NAMED_MAX} more` : '';
  return `port${ports.length > 1 ? 's' : ''} ${ports.slice(0, PORTS_NAMED_MAX).join(', ')}${more}`;
}

export function closedText(
  { ports, onlyOn, wasOpen }: ClosedPorts,
  named = portsText(ports),
): string {
  if (onlyOn !== '') return `the program listens on ${named} only at ${onlyOn}`;
  return `the program ${wasOpen ? 'no longer listens' : 'does not listen'} on ${named}`;
}

function fixOf(closed: ClosedPorts, routed: ReadonlySet<number>): string {
  if (closed.onlyOn !== '') return ', which the cluster cannot reach; make it listen on 0.0.0.0';
  if (closed.isStarting) return ' yet';
  if (closed.wasOpen) return ', although it still runs; check its log, and restart the service';
  return closed.ports.some((port) => routed.has(port))
    ? "; correct the route's port"
    : "; if that is intended, remove it from the service's published ports, or else correct the target port";
}

/** Undefined if none of the service's current ports is closed in a way that `counts`. */
export function closedPortsOf(
  service: Service,
  summaries: readonly ProbeSummary[],
  counts: (closed: ClosedPorts) => boolean,
): Found | undefined {
  if (!summaries.some(({ result }) => result?.closed.some(counts))) return undefined;
  const { name, labels } = service.spec.annotations;
  const routed = new Set(routedPorts(labels));
  const declared = declaredPorts(service);
  const groups = summaries.flatMap(({ result, tasks }) => {
    const closed = (result?.closed ?? [])
      .map((each) => ({ ...each, ports: each.ports.filter((port) => declared.has(port)) }))
      .filter((each) => each.ports.length > 0 && counts(each));
    return closed.length === 0 ? [] : { closed, tasks };
  });
  const all = groups.flatMap(({ closed }) => closed);
  if (all.length === 0) return undefined;
  const texts = new Set(all.map((each) => closedText(each) + fixOf(each, routed)));
  const cause = all.some(({ wasOpen }) => wasOpen) ? 'stopped-listening' : 'not-listening';
  return {
    ...aboutService(service),
    code: 'port-closed',
    cause: all.some(({ onlyOn }) => onlyOn !== '') ? 'wrong-address' : cause,
    tasks: groups.reduce((sum, { tasks }) => sum + tasks, 0),
    reason: [...texts].toSorted().join('; '),
    command: skeinCommand('logs', name),
  };
}

type Known = { readonly found: Found; readonly atMs: number };

const inheritedProblem = (service: Service): Found => ({
  ...aboutService(service),
  code: 'port-closed',
  cause: 'not-listening',
  reason: 'the program did not listen on one of its ports, and is not known to listen now',
  command: skeinCommand('logs', service.spec.annotations.name),
});

/** A problem outlasts a change of the leader and a move of its task: it ends when the ports are seen open (PRB52). */
function keptOf(
  known: Known,
  summaries: readonly ProbeSummary[],
  view: View,
  nowMs: number,
): Known | undefined {
  const service = view.services.get(known.found.objectId);
  if (service === undefined || declaredPorts(service).size === 0) return undefined;
  const { isIdle, serving, due } = censusOf(service, view);
  if (isIdle) return undefined;
  if (serving === 0 || closedPortsOf(service, summaries, () => true) !== undefined)
    return { ...known, atMs: nowMs };
  const checked = summaries.reduce((sum, { tasks }) => sum + tasks, 0);
  return checked < due && nowMs - known.atMs < SILENCE_MS ? known : undefined;
}

const hasEndpoints = (view: View): boolean =>
  view.services.find('route', ANY_ROUTE).length > 0 ||
  Iterator.from(view.services.all()).some((service) => portsOfService(service).length > 0);

type Context = Pick<ProblemsContext, 'store' | 'call' | 'turns'>;

export class ClosedPortProblems implements ProblemSource {
  readonly subject = "the tasks' ports";
  readonly hasStacks = true;
  /** A condition reads the reports themselves, and so has this cause before its grace period is over. */
  readonly notInConditions = true;
  readonly needsLeader = true;
  readonly pollMs = 2000;
  readonly #context: Context;
  readonly #inherited = new InheritedProblems('port-closed');
  /** By service ID, with the time from which silence is counted. */
  #known = new Map<string, Known>();

  constructor(context: Context) {
    this.#context = context;
  }

  async read(): Promise<SourceReport> {
    const { store, turns } = this.#context;
    const probes = store.view(hasEndpoints)
      ? await reportedProbes(this.#context)
      : new Map<string, never>();
    store.view((view) => {
      for (const service of this.#inherited.take(view).flatMap((id) => view.services.get(id) ?? []))
        this.#known.getOrInsert(service.id, {
          found: inheritedProblem(service),
          atMs: turns.nowMs(),
        });
    });
    const missing = [...this.#known.keys()].filter((id) => !probes.has(id));
    const reported = missing.length === 0 ? probes : await reportedProbes(this.#context, missing);
    const nowMs = turns.nowMs();
    this.#known = store.view((view) => {
      const known = new Map<string, Known>();
      for (const [id, old] of this.#known) {
        const kept = keptOf(old, probes.get(id) ?? reported.get(id) ?? [], view, nowMs);
        if (kept !== undefined) known.set(id, kept);
      }
      for (const [id, summaries] of probes) {
        const service = view.services.get(id);
        const found = service && closedPortsOf(service, summaries, ({ isLasting }) => isLasting);
        if (found !== undefined) known.set(id, { found, atMs: nowMs });
      }
      return known;
    });
    return { found: Array.from(this.#known.values(), ({ found }) => found) };
  }
}
