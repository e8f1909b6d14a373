/** Services and nodes of which the kernel has killed a process in the last day, for lack of memory. */
import {
  nodeName,
  nodeNames,
  skeinCommand,
} from '../../../../shared/client/diagnosis/diagnosis.ts';
import { sizeText } from '../../../../shared/kit/size-text.ts';
import { OOM_KILLS } from '../../../../shared/model/nodes/oom-kills.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { secondText } from '../../../../shared/model/time.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { OomKill } from '../../../../shared/wire/gen/usage.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { ProblemsContext } from '../context.ts';
import type { Hosts } from '../nodes/hosts.ts';
import { aboutService } from './describe.ts';
import type { Found, ProblemSource } from '../source.ts';

type Kill = OomKill & { readonly node: Node };

const LIMIT_KEY = 'deploy.resources.limits.memory';

const ofNode = ({ node, sinceMs, lastMs }: Kill): Found => ({
  code: 'out-of-memory',
  kind: 'node',
  objectId: node.id,
  name: nodeName(node),
  sinceMs,
  reason:
    `the kernel killed Skein for lack of memory, and it started again at ${secondText(lastMs)}; ` +
    `set ${LIMIT_KEY} for the node's services, or give the host or Skein's unit more memory`,
  command: skeinCommand('top', '--nodes'),
});

function ofService(service: Service, all: readonly Kill[]): Found | [] {
  const limitBytes = service.spec.task.resources?.limits?.memoryBytes ?? 0;
  // Another limit is the fix, so it ends the problem.
  const kills = all.filter((kill) => kill.limitBytes === limitBytes);
  if (kills.length === 0 || isRun(service.spec.annotations)) return [];
  const nodes = [...new Set(kills.map(({ node }) => node))];
  const last = secondText(Math.max(...kills.map(({ lastMs }) => lastMs)));
  const advice =
    limitBytes === 0
      ? `it has no memory limit, and a host that runs out kills its largest process (Skein may start that kill before the host stalls, and logs it): set ${LIMIT_KEY} for the service that grows, or add memory`
      : `raise its memory limit of ${sizeText(limitBytes, 'spaced')} if it reaches that, or else free memory on the host`;
  return {
    ...aboutService(service),
    code: 'out-of-memory',
    sinceMs: Math.min(...kills.map(({ sinceMs }) => sinceMs)),
    reason: `the kernel killed one of its processes on ${nodeNames(nodes)} for lack of memory, last seen at ${last}; ${advice}`,
    command: skeinCommand('top'),
  };
}

function problemsOf(view: View, kills: readonly Kill[]): Found[] {
  return [...Map.groupBy(kills, ({ serviceId }) => serviceId)].flatMap(([id, group]) => {
    if (id === '') return group.map(ofNode);
    const service = view.services.get(id);
    return service === undefined ? [] : ofService(service, group);
  });
}

export function oomKills(
  { store, wallMs }: Pick<ProblemsContext, 'store' | 'wallMs'>,
  hosts: Pick<Hosts, 'recentReports'>,
): ProblemSource {
  let known: readonly Kill[] = [];
  return {
    subject: 'out-of-memory kills',
    hasStacks: true,
    notInConditions: true,
    pollMs: 5000,
    read: async () => {
      const reports = await hosts.recentReports();
      const old = Map.groupBy(known, ({ node }) => node.id);
      return store.view((view) => {
        // Lack of memory may be why a node is silent.
        known = [...view.nodes.all()].flatMap((node) =>
          (reports.get(node.id)?.oomKills ?? old.get(node.id) ?? [])
            .filter(({ lastMs }) => wallMs() - lastMs < OOM_KILLS.listedMs)
            .map((kill) => ({ ...kill, node })),
        );
        return { found: problemsOf(view, known) };
      });
    },
  };
}
