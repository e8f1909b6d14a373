/** Nodes that are not down, but that other nodes cannot send traffic to. The nodes report this to the leader. */
import { nodeName, skeinCommand } from '../../shared/client/diagnosis.ts';
import { DISCARD_PORT } from '../../shared/host/tcp-probe.ts';
import { isRestarting } from '../../shared/model/node-status.ts';
import { millisOf } from '../../shared/model/time.ts';
import { Code, hasCode } from '../../shared/rpc/errors.ts';
import type { Node } from '../../shared/wire/gen/objects.ts';
import type { BrokenPath } from '../../shared/wire/gen/routes.ts';
import { SERVICES } from '../../shared/wire/gen/services.ts';
import type { View } from '../store/view.ts';
import { ask } from './ask.ts';
import type { ProblemsContext } from './context.ts';
import { isDown } from './nodes.ts';
import type { Found, ProblemSource, SourceReport } from './source.ts';

/** A path is silent for a moment when a node crashes, and reports are late after a node or the leader has changed. */
const GRACE_MS = 6000;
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

const pathText = ({ path }: BrokenPath): string =>
  path?.isTunnel === true
    ? `its containers through UDP port ${path.port} of ${path.host}`
    : `TCP port ${path?.port} of ${path?.host}`;

function sources(paths: readonly BrokenPath[], view: View): string {
  const nodes = paths.flatMap(({ fromNodeId }) => view.nodes.get(fromNodeId) ?? []);
  const names = nodes.map((node) => nodeName(node)).toSorted();
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
  return names.slice(0, NAMES_MAX).join(', ') + more;
}

function problemOf(node: Node, paths: readonly BrokenPath[], view: View, nowMs: number): Found {
  const parts = [...Map.groupBy(paths, pathText)].map(
    ([text, group]) => `${sources(group, view)} cannot reach ${text}`,
  );
  const probes = paths.some(({ path }) => path?.isTunnel === true)
    ? `. A sender that filters its outgoing traffic must also allow probes to TCP port ${DISCARD_PORT} on Docker's bridges`
    : '';
  return {
    code: 'node-unreachable',
    kind: 'node',
    objectId: node.id,
    name: nodeName(node),
    sinceMs: nowMs - Math.max(...paths.map(({ ageMs }) => ageMs)),
    reason:
      `${parts.toSorted().join('; ')}. Such requests go to other replicas, and fail if there ` +
      `is none; check this host, and the firewalls and the network between the hosts${probes}`,
    command: skeinCommand('doctor'),
  };
}

export function brokenPaths(context: Context): ProblemSource {
  let listed = new Map<string, Found>();
  const read = async (): Promise<SourceReport> => {
    const byTarget = Map.groupBy(await reported(context), ({ toNodeId }) => toNodeId);
    const nowMs = context.nowMs();
    const isSettled = (node: Node | undefined): boolean =>
      Math.abs(nowMs - millisOf(node?.meta.updatedAt)) >= GRACE_MS;
    const judge = (id: string, view: View): Found | undefined => {
      const node = view.nodes.get(id);
      if (node === undefined || isDown(node) || isRestarting(node)) return undefined;
      if (!isSettled(node)) return listed.get(id);
      const paths = byTarget.get(id) ?? [];
      const lasting = paths.filter(
        ({ ageMs, fromNodeId }) => ageMs >= GRACE_MS && isSettled(view.nodes.get(fromNodeId)),
      );
      if (lasting.length > 0) return problemOf(node, lasting, view, nowMs);
      return paths.length > 0 ? listed.get(id) : undefined;
    };
    const ids = [...new Set([...byTarget.keys(), ...listed.keys()])];
    const found = context.store.view((view) => ids.flatMap((id) => judge(id, view) ?? []));
    listed = new Map(found.map((problem) => [problem.objectId, problem]));
    return { found };
  };
  return { subject: 'the paths between nodes', needsLeader: true, pollMs: 2000, read };
}
