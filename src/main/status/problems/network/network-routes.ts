/** Nodes whose host routes the addresses of a cluster network elsewhere. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { misroutedOn } from '../../../../shared/model/networks/host-networks.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

function problemsOf(node: Node, view: View): readonly Found[] {
  if (node.status.state !== NodeStatusState.READY) return [];
  // The engine may also have bridges of another cluster.
  const causes = misroutedOn(node).flatMap(({ networkId, cause }) => {
    const name = view.networks.get(networkId)?.spec.annotations.name;
    return name === undefined ? [] : `network ${name} is unreachable: the host ${printable(cause)}`;
  });
  if (causes.length === 0) return [];
  return [
    {
      code: 'network-route',
      kind: 'node',
      objectId: node.id,
      name: nodeName(node),
      reason: `${causes.join('; ')}. Correct the host's routes, which a VPN may have changed, or recreate the network with another subnet`,
      command: skeinCommand('network', 'ls'),
    },
  ];
}

export function networkRoutes({ store }: Pick<ProblemsContext, 'store'>): ProblemSource {
  let report: SourceReport | undefined;
  return {
    subject: 'the routes to networks',
    ignoresTasks: true,
    onChanges: (changes) => {
      if (changes.some(({ kind }) => kind === 'node' || kind === 'network')) report = undefined;
    },
    read: () =>
      (report ??= store.view((view) => ({
        found: [...view.nodes.all()].flatMap((node) => problemsOf(node, view)),
      }))),
  };
}
