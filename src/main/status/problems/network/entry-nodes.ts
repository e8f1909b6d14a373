/** What entry nodes report to the leader: listeners that cannot be opened or are overloaded, and routes that reach no task. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import {
  ANY_ROUTE,
  LOSSES_REASON,
  routeName,
  routesOf,
  TIMEOUT_ADVICE,
  TIMEOUTS_REASON,
} from '../../../../shared/model/routes/http-routes.ts';
import { isBackend } from '../../../../shared/model/tasks/task-condition.ts';
import type { EdgeListener, EdgeOutage, EntryNode } from '../../../../shared/wire/gen/edge.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import type { View } from '../../../cluster/store/view.ts';
import { askForReports } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';
import { aboutService } from '../services/describe.ts';
import type { Found, ProblemSource } from '../source.ts';
import { accessProblems, maintenanceProblems } from './route-access.ts';

type Context = Pick<ProblemsContext, 'store' | 'call'>;

export const listenerText = ({ scheme, host, port, error }: EdgeListener): string =>
  `cannot listen for ${scheme.toUpperCase()} on ${host === '::' ? 'port ' : `${host}:`}${port}: ${error}`;

export async function reportedEntryNodes(context: Context): Promise<readonly EntryNode[]> {
  if (context.store.view((view) => view.services.find('route', ANY_ROUTE).length) === 0) return [];
  return (await askForReports(context, SERVICES.Edge.ListEntryNodes, {}))?.nodes ?? [];
}

export function listenerProblems(context: Context): ProblemSource {
  const problemOf = ({ nodeId, listeners }: EntryNode): Found | [] => {
    const node = context.store.view((view) => view.nodes.get(nodeId));
    const closed = listeners.filter(({ error }) => error !== '');
    if (node === undefined || closed.length === 0) return [];
    const flags = [...new Set(closed.map(({ scheme }) => `--listen-${scheme}`))].join(' and ');
    return {
      code: 'listener-closed',
      kind: 'node',
      objectId: nodeId,
      name: nodeName(node),
      reason: `${closed.map(listenerText).join('; ')}; fix that on the host, or start the node with another ${flags}`,
      command: skeinCommand('route', 'ls'),
    };
  };
  const overloadOf = ({ nodeId, overload }: EntryNode): Found | [] => {
    const node = context.store.view((view) => view.nodes.get(nodeId));
    if (node === undefined || overload === '') return [];
    return {
      code: 'overloaded',
      kind: 'node',
      objectId: nodeId,
      name: nodeName(node),
      reason: `${overload}; block that client if it is unwanted, or give the node more memory`,
      command: skeinCommand('logs', '--requests'),
    };
  };
  return {
    subject: 'the HTTP listeners',
    needsLeader: true,
    pollMs: 2000,
    read: async () => ({
      found: (await reportedEntryNodes(context)).flatMap((node) =>
        [problemOf(node), overloadOf(node)].flat(),
      ),
    }),
  };
}

/** A service without a running task is stopped on purpose, or has another problem that says why. */
function outageProblems(view: View, nodes: readonly EntryNode[]): Found[] {
  const all = nodes.flatMap(({ nodeId, outages }) =>
    outages.filter(({ port }) => port !== 0).map((each) => ({ ...each, nodeId })),
  );
  return [...Map.groupBy(all, ({ serviceId }) => serviceId)].flatMap(([serviceId, outages]) => {
    const [first] = outages;
    const service = view.services.get(serviceId);
    const node = first && view.nodes.get(first.nodeId);
    if (service === undefined || first === undefined || node === undefined) return [];
    if (!view.tasks.byService(serviceId).some(isBackend)) return [];
    return {
      ...aboutService(service),
      code: 'route-unreachable',
      reason: `requests on ${nodeName(node)} get ${outageText(first)}`,
      routes: routesOf(service.spec.annotations.labels)
        .filter((route) => outages.some(({ port }) => port === route.port))
        .map(routeName),
      command: skeinCommand('route', 'ls'),
    };
  });
}

export const unreachableRoutes = (context: Context): ProblemSource => ({
  subject: 'the routes',
  hasStacks: true,
  needsLeader: true,
  pollMs: 2000,
  read: async () => {
    const nodes = await reportedEntryNodes(context);
    return {
      found: context.store.view((view) => [
        ...outageProblems(view, nodes),
        ...accessProblems(view, nodes),
        ...maintenanceProblems(view),
      ]),
    };
  },
});

function outageText({ port, reason }: EdgeOutage): string {
  if (reason === TIMEOUTS_REASON)
    return `504, because ${reason} on port ${port}; check whether the program hangs or its container is paused; ${TIMEOUT_ADVICE}`;
  if (reason === LOSSES_REASON)
    return `502, because ${reason} on port ${port}; check the service's log`;
  return `503, because no task accepts them on port ${port}: ${reason}; check that the program listens on that port and on all addresses, and that a Docker Engine node has its companion`;
}
