/** Containers that are not tasks, and that write to the data of a running task (FOR3). */
import { writesSharableData } from '../../../../shared/model/data/data.ts';
import { Code, unless } from '../../../../shared/rpc/errors.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { hasAnonymousVolumes } from '../../../orchestration/leader/volumes/anonymous.ts';
import type { View } from '../../../cluster/store/view.ts';
import { ask } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

const hasData = (view: View): boolean =>
  [...view.services.all()].some(
    (service) => writesSharableData(service.spec.task) || hasAnonymousVolumes(view, service),
  );

export function foreignWriterProblems(
  context: Pick<ProblemsContext, 'store' | 'call'>,
): ProblemSource {
  const read = async (): Promise<SourceReport> => {
    if (!context.store.view(hasData)) return { found: [] };
    const listed = await unless(
      Code.UNIMPLEMENTED,
      ask(context, SERVICES.Volumes.ListForeignWriters, {}),
    );
    const found = (listed?.writers ?? []).flatMap(({ serviceId, reason, command }): Found | [] => {
      const service = context.store.view((view) => view.services.get(serviceId));
      if (service === undefined) return [];
      const about = {
        objectId: serviceId,
        name: service.spec.annotations.name,
        stack: stackOf(service),
      };
      return { code: 'foreign-writer', kind: 'service', ...about, reason, command };
    });
    return { found };
  };
  return {
    subject: 'other writers of data',
    hasStacks: true,
    notInConditions: true,
    needsLeader: true,
    pollMs: 5000,
    read,
  };
}
