/** Nodes and companions to which the leader refuses its feeds, because their version is too old (UPG12). */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { isTooOld, nodeVersion, tooOldText } from '../../../../shared/model/nodes/node-version.ts';
import { isReady } from '../../../../shared/model/states.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { askForReports } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';

function problemOf(node: Node, version: string | undefined): Found {
  const name = nodeName(node);
  const runs = `runs ${printable(tooOldText(version))}`;
  const finding = isEngineNode(node)
    ? {
        reason: `its companion ${runs}, and gets no volume jobs; upgrade the companion`,
        command: skeinCommand('node', 'equip', name),
      }
    : {
        reason: `${runs}, and gets no routes, network tables or volume jobs; replace its binary and restart it`,
        command: skeinCommand('node', 'ls'),
      };
  return { code: 'old-version', kind: 'node', objectId: node.id, name, ...finding };
}

export const oldNodes = (context: Pick<ProblemsContext, 'store' | 'call'>): ProblemSource => ({
  subject: 'whether a node is too old',
  notInConditions: true,
  needsLeader: true,
  pollMs: 5000,
  read: async () => {
    // Any other node may have been upgraded since it has last reported its version.
    const nodes = context.store.view((view) => [...view.nodes.all()].filter(isReady));
    const listed = nodes.some(isEngineNode)
      ? await askForReports(context, SERVICES.Companions.ListCompanions, {})
      : undefined;
    const companions = new Map(listed?.companions.map(({ nodeId, version }) => [nodeId, version]));
    return {
      found: nodes.flatMap((node) => {
        const version = nodeVersion(node) ?? companions.get(node.id);
        return isTooOld(version) ? problemOf(node, version) : [];
      }),
    };
  },
});
