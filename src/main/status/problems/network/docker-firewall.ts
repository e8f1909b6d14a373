/** Nodes whose Docker Engine has lost its own firewall rules. */
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { hasLostDockerRules } from '../../../../shared/model/nodes/engines.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

const isAffected = (node: Node): boolean =>
  node.status.state === NodeStatusState.READY && hasLostDockerRules(node);

/** With its nftables backend, Docker 29 does not start while forwarding is off. */
const problemOf = (node: Node): Found => ({
  code: 'docker-firewall',
  kind: 'node',
  objectId: node.id,
  name: nodeName(node),
  reason:
    "Docker's firewall rules are missing or net.ipv4.ip_forward is 0, as after a reload of the firewall or of sysctl, so its containers may reach no service or outside host " +
    `and its networks may not be isolated; set net.ipv4.ip_forward to 1 and restart Docker on ${nodeName(node)}`,
  command: "ssh root@HOST 'sysctl -w net.ipv4.ip_forward=1 && systemctl restart docker'",
});

export function lostDockerRules({ store }: Pick<ProblemsContext, 'store'>): ProblemSource {
  let report: SourceReport | undefined;
  return {
    subject: "Docker's firewall rules",
    ignoresTasks: true,
    onChanges: (changes) => {
      const hasAny = report?.found.length !== 0;
      if (changes.some((change) => change.kind === 'node' && (hasAny || isAffected(change.object))))
        report = undefined;
    },
    read: () =>
      (report ??= store.view((view) => ({
        found: [...view.nodes.all()].filter(isAffected).map(problemOf),
      }))),
  };
}
