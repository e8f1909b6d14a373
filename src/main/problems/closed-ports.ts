/** Routed and published TCP ports on which serving tasks do not listen, as the nodes' port probes report them. */
import { skeinCommand } from '../../shared/client/diagnosis.ts';
import { portsOfService } from '../../shared/client/published-ports.ts';
import { ANY_ROUTE } from '../../shared/model/http-routes.ts';
import { routedPorts } from '../../shared/model/routed-ports.ts';
import type { Service } from '../../shared/wire/gen/objects.ts';
import type { ClosedPorts, ProbeSummary } from '../../shared/wire/gen/routes.ts';
import { SERVICES } from '../../shared/wire/gen/services.ts';
import { type PortConfig, PortConfigProtocol } from '../../shared/wire/gen/types.ts';
import type { View } from '../store/view.ts';
import { askForReports } from './ask.ts';
import type { ProblemsContext } from './context.ts';
import { aboutService } from './services/describe.ts';
import type { Found, ProblemSource } from './source.ts';

const PORTS_NAMED_MAX = 5;

export const tcpPortsOf = (service: Service): PortConfig[] =>
  portsOfService(service).filter(({ protocol }) => protocol === PortConfigProtocol.TCP);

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
    : "; remove what it does not use from the service's published ports, or correct the target port";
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
  const declared = routed.union(new Set(tcpPortsOf(service).map(({ targetPort }) => targetPort)));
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

const hasEndpoints = (view: View): boolean =>
  view.services.find('route', ANY_ROUTE).length > 0 ||
  Iterator.from(view.services.all()).some((service) => portsOfService(service).length > 0);

export const closedPorts = (context: Pick<ProblemsContext, 'store' | 'call'>): ProblemSource => ({
  subject: "the tasks' ports",
  hasStacks: true,
  // A condition reads the reports themselves, and so has this cause before its grace period is over.
  notInConditions: true,
  needsLeader: true,
  pollMs: 2000,
  read: async () => {
    const probes = context.store.view(hasEndpoints) ? await reportedProbes(context) : [];
    const found = [...probes].flatMap(([id, summaries]) => {
      const service = context.store.view((view) => view.services.get(id));
      return (service && closedPortsOf(service, summaries, ({ isLasting }) => isLasting)) ?? [];
    });
    return { found };
  },
});
