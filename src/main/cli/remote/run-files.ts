/** Finds the sent directories in which a one-off command gets the files of running services instead of its own (SENT7). */
import type { Control } from '../../../shared/client/cluster.ts';
import { cleanPath, mountsOf } from '../../../shared/model/docker-socket.ts';
import { jobTest } from '../../../shared/model/releases.ts';
import { archivesOf, originOf } from '../../../shared/model/sent-archives.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';

function directoriesOf({ task }: ServiceSpec) {
  const archives = task.runtime?.case === 'container' ? archivesOf(task.runtime.value) : undefined;
  return mountsOf(task)
    .filter((mount) => originOf(mount) !== undefined)
    .map(({ source, target }) => {
      const parts = archives?.get(cleanPath(target)) ?? [];
      return { source, target, files: parts.map(({ secretName }) => secretName).join() };
    });
}

export async function deployedFilesNotes(
  control: Pick<Control, 'ListServices'>,
  spec: ServiceSpec,
): Promise<readonly string[]> {
  const own = directoriesOf(spec);
  if (own.length === 0) return [];
  const specs = (await control.ListServices({})).services.map((service) => service.spec);
  const isJob = jobTest(specs);
  const used = specs.filter((each) => !isJob(each) && !isStopped(each)).flatMap(directoriesOf);
  return own
    .filter(({ source, files }) =>
      used.some((each) => each.source === source && each.files !== files),
    )
    .map(
      ({ target }) =>
        `${target} keeps the files of the running services; your changes there need a deploy`,
    );
}
