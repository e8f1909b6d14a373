/** Nodes that are not down, but that other nodes cannot connect or send traffic to. The nodes report this to the leader. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { DISCARD_PORT } from '../../../../shared/host/tcp-probe.ts';
import { TUNNEL_PORT, WIREGUARD_PORT } from '../../../../shared/model/networks/tunnels.ts';
import { meshAddress } from '../../../../shared/model/nodes/engines.ts';
import { isRestarting } from '../../../../shared/model/nodes/node-status.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { Code, hasCode } from '../../../../shared/rpc/errors.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { BrokenPath } from '../../../../shared/wire/gen/routes.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { NodeRole, NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { ask } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';
import { GRACE_MS } from '../windows.ts';

/** A path is silent for a moment when a node crashes, and reports are late after a node or the leader has changed. */
const SETTLE_MS = 6000;
const NAMES_MAX = 3;

type Context = Pick<ProblemsContext, 'store' | 'call' | 'nowMs'>;

async function reported(context: Context): Promise<readonly BrokenPath[]> {
  const [, second] = context.store.view((view) =>
    Iterator.from(view.nodes.all()).take(2).toArray(),
  );
  if (second === undefined) return [];
  try {
    return (await ask(context, SERVICES.Routes.ListPorts, { onlyPaths: true })).brokenPaths;
  } catch (error) {
    // A Docker Engine leads, and has no reports.
    if (hasCode(error, Code.UNIMPLEMENTED)) return [];
    throw error;
  }
}

function namesOf(ids: readonly string[], view: View): string {
  const nodes = ids.flatMap((id) => view.nodes.get(id) ?? []);
  const names = nodes.map((node) => nodeName(node)).toSorted();
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
  return names.slice(0, NAMES_MAX).join(', ') + more;
}

/** Assigns each path to the end that has lost more peers, so that one faulty host is one problem. */
function byLikelyCause(paths: readonly BrokenPath[]): ReadonlyMap<string, readonly BrokenPath[]> {
  const peers = new Map<string, Set<string>>();
  for (const { fromNodeId: from, toNodeId: to } of paths) {
    peers.getOrInsert(from, new Set()).add(to);
    peers.getOrInsert(to, new Set()).add(from);
  }
  const lost = (id: string): number => peers.get(id)?.size ?? 0;
  return Map.groupBy(paths, ({ fromNodeId: from, toNodeId: to }) =>
    lost(from) > lost(to) ? from : to,
  );
}

/** Whether the node's host is now in the cluster under another ID, as after a restore. */
const hasRejoined = (node: Node, view: View): boolean =>
  node.status.state !== NodeStatusState.READY &&
  nodesOfMachine(view, node.id).some(
    (other) => other.status.state === NodeStatusState.READY && nodeName(other) === nodeName(node),
  );

function effectOf({ toNodeId, path }: BrokenPath, view: View): string {
  const node = view.nodes.get(toNodeId);
  const isClusterPort =
    node?.role === NodeRole.MANAGER &&
    path?.isTunnel === false &&
    meshAddress(node)?.endsWith(`:${path.port}`) !== true;
  return isClusterPort
    ? 'Without new connections to a manager, elections fail and nodes cannot reconnect'
    : 'Requests that cannot get through go to other replicas, and fail if there is none';
}

function problemOf(node: Node, paths: readonly BrokenPath[], view: View, nowMs: number): Found {
  const sentence = ({ toNodeId, path }: BrokenPath, others: string): string => {
    const port = `${path?.isTunnel === true ? 'UDP' : 'TCP'} port ${path?.port}`;
    if (toNodeId !== node.id) return `it cannot reach ${others} through ${port}`;
    const way = path?.isTunnel === true ? 'its containers through ' : '';
    return `${others} cannot reach ${way}${port} of ${path?.host}`;
  };
  const parts = [...Map.groupBy(paths, (path) => sentence(path, '')).values()].flatMap((group) => {
    const others = group.map(({ fromNodeId: from, toNodeId: to }) => (to === node.id ? from : to));
    return group[0] === undefined ? [] : sentence(group[0], namesOf(others, view));
  });
  const probes = paths.some(({ path }) => path?.isTunnel === true)
    ? `. A sender that filters its outgoing traffic must also allow probes to TCP port ${DISCARD_PORT} on Docker's bridges`
    : '';
  const effects = [...new Set(paths.map((path) => effectOf(path, view)))].toSorted();
  return {
    code: 'node-unreachable',
    kind: 'node',
    objectId: node.id,
    name: nodeName(node),
    sinceMs: nowMs - Math.max(...paths.map(({ ageMs }) => ageMs)),
    reason:
      `${parts.toSorted().join('; ')}. ${effects.join('. ')}. Check this host and the network, and allow ` +
      `these ports between the nodes in the firewalls of the hosts and the provider; networks need UDP ${TUNNEL_PORT} and ${WIREGUARD_PORT}. ` +
      `A sender behind NAT may need --mesh-allow (docs/networking/networks.md)${probes}`,
    command: skeinCommand('doctor'),
    ...(hasRejoined(node, view) && {
      reason: 'its host has joined again as another node; remove this old node once it is down',
      command: skeinCommand('node', 'rm', node.id),
    }),
  };
}

const shouldAnswer = (node: Node | undefined): boolean =>
  node !== undefined && !isNodeOrEngineDown(node) && !isRestarting(node);

export function brokenPaths(context: Context): ProblemSource {
  let listed = new Map<string, Found>();
  const read = async (): Promise<SourceReport> => {
    const all = await reported(context);
    const byNode = context.store.view((view) =>
      byLikelyCause(all.filter(({ toNodeId }) => shouldAnswer(view.nodes.get(toNodeId)))),
    );
    const nowMs = context.nowMs();
    const steadyMs = (node: Node | undefined): number =>
      Math.abs(nowMs - millisOf(node?.meta.updatedAt));
    // A path that fell silent while its node was away takes a while to work again.
    const isSettled = (node: Node | undefined, silentMs = 0): boolean =>
      steadyMs(node) >= (silentMs >= steadyMs(node) + SETTLE_MS ? GRACE_MS : SETTLE_MS);
    const judge = (id: string, view: View): Found | undefined => {
      const node = view.nodes.get(id);
      if (node === undefined || !shouldAnswer(node)) return undefined;
      // A node that the leader does not hear either may be off. It is soon ready or down.
      const isHeard = node.status.state === NodeStatusState.READY || hasRejoined(node, view);
      if (!isSettled(node) || !isHeard) return listed.get(id);
      const paths = byNode.get(id) ?? [];
      const lasting = paths.filter(
        ({ ageMs, fromNodeId, toNodeId }) =>
          ageMs >= SETTLE_MS &&
          [fromNodeId, toNodeId].every((end) => isSettled(view.nodes.get(end), ageMs)),
      );
      if (lasting.length > 0) return problemOf(node, lasting, view, nowMs);
      return paths.length > 0 ? listed.get(id) : undefined;
    };
    const ids = [...new Set([...byNode.keys(), ...listed.keys()])];
    const found = context.store.view((view) => ids.flatMap((id) => judge(id, view) ?? []));
    listed = new Map(found.map((problem) => [problem.objectId, problem]));
    return { found };
  };
  return { subject: 'the paths between nodes', needsLeader: true, pollMs: 2000, read };
}
