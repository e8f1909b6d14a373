/** Nodes that report that their manager has stopped, that their traffic process or DNS server fails, or that their host has lost its address or blocks its containers. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { type Fact, factOf, FACTS } from '../../../../shared/model/nodes/facts.ts';
import { isDown } from '../../../../shared/model/states.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import type { ProblemsContext } from '../context.ts';
import { forwardFinding } from './forward-blocked.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

/** The description of a node that is down may be out of date. */
const reported = (node: Node, fact: Fact): string | undefined =>
  isDown(node) ? undefined : factOf(node, fact);

export const whyManagerStopped = (node: Node): string | undefined =>
  node.role === NodeRole.MANAGER ? reported(node, FACTS.managerStopped) : undefined;

function* problemsOf(node: Node, lostAddress: string | undefined): Generator<Found> {
  const stopped = whyManagerStopped(node);
  const traffic = reported(node, FACTS.trafficFault);
  const resolver = reported(node, FACTS.resolverFault);
  const forward = reported(node, FACTS.forwardBlocked);
  if ((stopped ?? lostAddress ?? traffic ?? resolver ?? forward) === undefined) return;
  const command = skeinCommand('cluster', 'status');
  const about = { kind: 'node', objectId: node.id, name: nodeName(node), command } as const;
  if (stopped !== undefined)
    yield { ...about, code: 'quorum', cause: 'manager-stopped', reason: printable(stopped) };
  if (lostAddress !== undefined)
    yield { ...about, code: 'address', reason: printable(lostAddress) };
  if (forward !== undefined) yield { ...about, ...forwardFinding(forward) };
  if (resolver !== undefined) {
    const reason = `some containers lack the node's DNS server, so service names may not resolve: ${printable(resolver)}; remove the cause, and drain the node once if the problem stays`;
    yield {
      ...about,
      code: 'resolver',
      reason,
      command: skeinCommand('node', 'ps', nodeName(node)),
    };
  }
  if (traffic !== undefined) {
    const inspect = skeinCommand('node', 'inspect', nodeName(node));
    yield { ...about, code: 'traffic', reason: printable(traffic), command: inspect };
  }
}

export function nodeFaults(
  context: Pick<ProblemsContext, 'store' | 'security' | 'lostAddress'>,
): ProblemSource {
  // Without its address, this manager may no longer receive the store's changes.
  const lostBy = (node: Node): string | undefined =>
    node.id === context.security.identity.nodeId
      ? context.lostAddress?.()
      : reported(node, FACTS.addressLost);
  let report: SourceReport | undefined;
  let own: string | undefined;
  return {
    subject: "the nodes' reports",
    ignoresTasks: true,
    onChanges: (changes) => {
      if (changes.some(({ kind }) => kind === 'node')) report = undefined;
    },
    read: () => {
      if (own !== context.lostAddress?.()) [own, report] = [context.lostAddress?.(), undefined];
      return (report ??= context.store.view((view) => ({
        found: [...view.nodes.all()].flatMap((node) => Array.from(problemsOf(node, lostBy(node)))),
      })));
    },
  };
}
