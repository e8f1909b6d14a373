/** Checks that a rollback has brought back the containers' versions of sent files (SENT38). */
import { sentDirectoriesOf } from '../../../model/data/sent-directories.ts';
import { STATE_DIRECTORY } from '../../../model/data/sent-archives.ts';
import { jobTest } from '../../../model/services/releases.ts';
import { ofStack } from '../../../stack/labels.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';
import { taskCount } from '../../consequences/facts.ts';
import { pathsIn, pathsText } from '../../consequences/sent-files.ts';
import { skeinCommand } from '../../diagnosis/diagnosis.ts';
import { ClientError } from '../../errors.ts';
import { sendsDirectories } from './job-files.ts';

/** @throws ClientError if applying the services' files once more would still bring a file back */
export async function requireFilesBack(
  { control, consequences }: Cluster,
  stack: string,
): Promise<void> {
  const services = ofStack(stack, (await control.ListServices({})).services);
  const isJob = jobTest(services.map(({ spec }) => spec));
  const uses = services
    .filter(
      (service) => sendsDirectories(service) && !isJob(service.spec) && taskCount(service.spec) > 0,
    )
    .flatMap(({ spec }) =>
      sentDirectoriesOf(spec).map((each) => ({ ...each, name: spec.annotations.name })),
    );
  if (uses.length === 0) return;
  const { archives = [] } = (await ifOffered(consequences.ListSentArchives({ stack }))) ?? {};
  for (const [volume, sharing] of Map.groupBy(uses, ({ source }) => source)) {
    const archive = archives.find(({ secretIds }) =>
      sharing.every(
        ({ parts }) => parts.map(({ secretId }) => secretId).join() === secretIds.join(),
      ),
    );
    if (archive === undefined) continue;
    const { changes } = await consequences.GetSentPreview({ volume, outline: archive.outline });
    const kept = pathsIn(changes, 'restored');
    if (kept.length === 0) continue;
    throw new ClientError(
      'failed',
      `cannot finish the rollback of ${archive.source}: the containers' versions of ${pathsText(kept)} are still in ${STATE_DIRECTORY}/kept. ` +
        `To bring them back, run: ${skeinCommand('service', 'restart', ...sharing.map(({ name }) => name))}`,
    );
  }
}
