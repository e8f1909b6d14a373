/** Finds the sent directories in which a one-off command gets the files of running services instead of its own (SENT7). */
import type { Control } from '../../../shared/client/cluster.ts';
import { jobTest } from '../../../shared/model/services/releases.ts';
import {
  contestedTargets,
  sentDirectoriesOf,
} from '../../../shared/model/data/sent-directories.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';

export async function deployedFilesNotes(
  control: Pick<Control, 'ListServices'>,
  spec: ServiceSpec,
): Promise<readonly string[]> {
  if (sentDirectoriesOf(spec).length === 0) return [];
  const specs = (await control.ListServices({})).services.map((service) => service.spec);
  const isJob = jobTest(specs);
  const running = specs.filter((each) => !isJob(each) && !isStopped(each));
  return contestedTargets(spec, running).map(
    (target) =>
      `${target} keeps the files of the running services; your changes there need a deploy`,
  );
}
