/** Whether each route and published TCP port of a service answers. Without current evidence, it is unchecked. Pure. */
import { type PortMesh, portTexts } from '../../../../shared/client/diagnosis/published-ports.ts';
import { routeName, routesOf } from '../../../../shared/model/routes/http-routes.ts';
import type { Route } from '../../../../shared/model/routes/route-syntax.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { ClosedPorts, ProbeSummary } from '../../../../shared/wire/gen/routes.ts';
import type { PortConfig } from '../../../../shared/wire/gen/types.ts';
import type { Firewalls } from '../network/blocked-ports.ts';
import { closedText, tcpPortsOf } from '../closed-ports.ts';
import { ANSWERS, type Check, fails, unchecked } from './check.ts';
import { type Cause, effectOf } from './effects.ts';
import type { Entrance } from './entrance.ts';

export type Endpoint = Check & { readonly kind: 'route' | 'port'; readonly name: string };

export type Evidence = {
  readonly ready: number;
  /** The result for any port while no task serves. */
  readonly withoutTasks: Check;
  readonly probes: readonly ProbeSummary[];
  readonly mesh: PortMesh;
  readonly firewalls: Firewalls;
  readonly entrance: Entrance;
  readonly causes: readonly Cause[];
};

/** One task that listens is enough, because the proxy and the mesh try the next task after a refusal. */
function listeningTest({ ready, withoutTasks, probes }: Evidence): (port: number) => Check {
  const openAtMs = new Map<number, number>();
  const shut = new Map<number, { tasks: number; atMs: number; closed: ClosedPorts }>();
  for (const { result, tasks, atMs } of probes) {
    for (const port of result?.open ?? [])
      openAtMs.set(port, Math.max(atMs, openAtMs.get(port) ?? 0));
    for (const closed of result?.closed ?? [])
      for (const port of closed.ports)
        shut.set(port, { tasks: tasks + (shut.get(port)?.tasks ?? 0), atMs, closed });
  }
  return (port) => {
    if (ready === 0) return withoutTasks;
    const atMs = openAtMs.get(port);
    if (atMs !== undefined) return { ...ANSWERS, atMs };
    const found = shut.get(port);
    if (found === undefined || found.tasks < ready)
      return unchecked("the tasks' nodes have not reported whether they listen");
    // Without the port's number, so that the ports of a range have the same reason.
    const reason = closedText(found.closed, 'the target port');
    return { ...fails(reason), atMs: found.atMs, isClosed: true };
  };
}

/** An endpoint answers only if each step on the way does. The first check supplies the time. */
const combined = (first: Check, second: Check): Check =>
  [second, first].find(({ state }) => state === 'fails') ??
  [first, second].find(({ state }) => state === 'unchecked') ??
  first;

/** Not `fails`, which fails a rollout. No release can change a firewall. */
const BLOCKED = unchecked("a host's firewall blocks the port");

function meshCheck(service: Service, port: PortConfig, { mesh, firewalls }: Evidence): Check {
  const problem = mesh.problemOf(service, port);
  if (problem === undefined) return firewalls.ofPort(service, port) ? BLOCKED : ANSWERS;
  return problem === ''
    ? unchecked('no node has reported that it serves the port')
    : fails(problem);
}

export function endpointsOf(service: Service, evidence: Evidence): Endpoint[] {
  const { firewalls, entrance, causes } = evidence;
  const listens = listeningTest(evidence);
  const ofRoute = (route: Route): Endpoint => {
    const name = routeName(route);
    const cause = causes.find(
      (each) => effectOf(each) === 'fails-routes' && each.routes?.includes(name) !== false,
    );
    const entry = combined(entrance(route), firewalls.ofRoute(route) ? BLOCKED : ANSWERS);
    const way = cause === undefined ? entry : fails(cause.reason);
    return {
      kind: 'route',
      name,
      ...combined(route.redirect === '' ? listens(route.port) : ANSWERS, way),
    };
  };
  const checked = tcpPortsOf(service).map((port) => ({
    port,
    check: combined(listens(port.targetPort), meshCheck(service, port, evidence)),
  }));
  const alike = Map.groupBy(checked, ({ check }) => `${check.state} ${check.reason}`);
  const ofPorts = [...alike.values()].flatMap((group) => {
    const { check = ANSWERS } = group[0] ?? {};
    const ports = group.map(({ port }) => port);
    return portTexts(service, ports).map((name): Endpoint => ({ kind: 'port', name, ...check }));
  });
  return [...routesOf(service.spec.annotations.labels).map(ofRoute), ...ofPorts];
}
