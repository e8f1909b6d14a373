/** Sent files that have replaced what a container wrote (SENT3). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { keptFilesText } from '../../../../shared/model/data/sent-archives.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { keptFilesOf } from '../../../workloads/volumes/node-data/kept-files.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';

export const replacedFiles = ({ store }: Pick<ProblemsContext, 'store'>): ProblemSource => ({
  subject: 'sent files',
  hasStacks: true,
  notInConditions: true,
  pollMs: 5000,
  read: () => ({
    found: store.view((view) =>
      [...view.services.all()].flatMap((service): Found[] => {
        const paths = keptFilesOf(view, service);
        if (paths.length === 0) return [];
        const { name } = service.spec.annotations;
        return [
          {
            code: 'files-replaced',
            kind: 'service',
            objectId: service.id,
            name,
            stack: stackOf(service),
            reason: `${keptFilesText(paths)}. This is listed until a task starts without them`,
            command: skeinCommand('service', 'restart', name),
          },
        ];
      }),
    ),
  }),
});
