/** Sent files that have replaced what a container wrote (SENT3). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { keptFilesText, STATE_DIRECTORY } from '../../../../shared/model/data/sent-archives.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { keptFilesOf } from '../../../workloads/volumes/node-data/kept-files.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';

const KEPT = `/${STATE_DIRECTORY}/kept`;

/** A copy of the file itself would overwrite the user's own. */
const keptDirectoryOf = (path: string): string => `${path.split(`${KEPT}/`, 1).join()}${KEPT}`;

export const replacedFiles = ({ store }: Pick<ProblemsContext, 'store'>): ProblemSource => ({
  subject: 'sent files',
  hasStacks: true,
  notInConditions: true,
  pollMs: 5000,
  read: () => ({
    found: store.view((view) =>
      [...view.services.all()].flatMap((service): Found[] => {
        const paths = keptFilesOf(view, service);
        const [first] = paths;
        if (first === undefined) return [];
        const { name } = service.spec.annotations;
        return [
          {
            code: 'files-replaced',
            kind: 'service',
            objectId: service.id,
            name,
            stack: stackOf(service),
            reason: `${keptFilesText(paths)}. Then restart the service`,
            command: skeinCommand('cp', `${name}:${keptDirectoryOf(first)}`, '.'),
          },
        ];
      }),
    ),
  }),
});
