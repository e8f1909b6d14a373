/** Tasks that run without what was written to a sent file on another node (BIND14). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { concurrencyOf } from '../../../../shared/model/data/data-sharing.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { printable } from '../../../../shared/restic/output.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { lastReportMs } from '../../../orchestration/leader/services/core/tasks.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { changedCopiesOf, copyText } from '../../../workloads/volumes/node-data/file-copies.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';

/** Many programs rewrite a file as they start, on every node alike. */
const SETTLE_MS = 10_000;
/** Once a single task has written to its new copy too, nothing can be repaired in the running service. */
const LISTED_MS = 3_600_000;

function missedBy(view: View, service: Service, nowMs: number): Found[] {
  const { name } = service.spec.annotations;
  return keptVersionsOf(service.spec.task).flatMap((file) => {
    const copies = changedCopiesOf(view, file);
    const [first] = copies;
    if (first === undefined) return [];
    const misses = ({ nodeId }: TaskRow): boolean => {
      const own = copies.find((copy) => copy.nodeId === nodeId);
      if (own === undefined) return true;
      const isAlone = concurrencyOf(service.spec) === 1;
      return isAlone && nodeId !== first.nodeId && nowMs - millisOf(own.since) < LISTED_MS;
    };
    const row = view.tasks
      .byService(service.id)
      .filter(
        (each) =>
          isServing(each, view.nodes.get(each.nodeId)) && nowMs - lastReportMs(each) > SETTLE_MS,
      )
      .find(misses);
    if (row === undefined) return [];
    const hostname = view.nodes.get(row.nodeId)?.description?.hostname ?? row.nodeId;
    const reason =
      `its task on node ${hostname} lacks the changes to ${printable(file.name)} that are in ${copyText(view, first)}. ` +
      'Copy that file into the project under a new name and mount that, or mount a named volume at its directory';
    const sinceMs = Math.max(lastReportMs(row), millisOf(first.since));
    const command = skeinCommand('service', 'ps', name);
    const object = {
      kind: 'service',
      objectId: service.id,
      name,
      stack: stackOf(service),
    } as const;
    return { code: 'data-left-behind', ...object, sinceMs, reason, command } as const;
  });
}

export const missedFileChanges = ({
  store,
  nowMs,
}: Pick<ProblemsContext, 'store' | 'nowMs'>): ProblemSource => ({
  subject: 'sent files',
  hasStacks: true,
  notInConditions: true,
  pollMs: 5000,
  read: () => ({
    found: store.view((view) =>
      [...view.services.all()].flatMap((service) => missedBy(view, service, nowMs()).slice(0, 1)),
    ),
  }),
});
