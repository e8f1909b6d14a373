/** Hosts that the leader refuses because they have a copy of a node's disk (DSK4). */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { askForReports } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';
import { downProblemOf, isDownProblem } from './nodes.ts';

export const diskCopies = (context: Pick<ProblemsContext, 'store' | 'call'>): ProblemSource => ({
  subject: "the copies of nodes' disks",
  needsLeader: true,
  notInConditions: true,
  pollMs: 5000,
  read: async () => {
    const response = await askForReports(context, SERVICES.Disks.ListDiskCopies, {});
    const byNode = Map.groupBy(response?.copies ?? [], ({ nodeId }) => nodeId);
    const found = [...byNode].flatMap(([objectId, copies]): Found[] => {
      const node = context.store.view((view) => view.nodes.get(objectId));
      const [first] = copies;
      if (node === undefined || first === undefined) return [];
      const reason = copies.map((each) => each.reason).join('; ');
      const command = first.isDuplicate
        ? skeinCommand('node', 'inspect', '--pretty', objectId)
        : skeinCommand('node', 'accept-disk', objectId, first.address);
      const name = nodeName(node);
      const copy: Found = { code: 'disk-copy', kind: 'node', objectId, name, reason, command };
      if (first.isDuplicate || !isDownProblem(node)) return [copy];
      // Its status says only "heartbeat failure", which points to the network.
      const down = context.store.view((view) => downProblemOf(node, view));
      const refused = `its disk is refused: ${reason}`;
      return [{ ...down, cause: 'disk-refused', reason: refused, command }, copy];
    });
    return { found };
  },
});
