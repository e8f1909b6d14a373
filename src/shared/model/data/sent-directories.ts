/** Compares the files that specs send into the volumes of their stack's directories. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { SecretReference } from '../../wire/gen/types.ts';
import { LABELS } from '../labels/table.ts';
import { cleanPath, mountsOf } from '../tasks/docker-socket.ts';
import { archivesOf, isSentDirectory } from './sent-archives.ts';

/** `files` is the same for the same archive. */
type SentDirectory = {
  readonly source: string;
  readonly target: string;
  readonly parts: readonly SecretReference[];
  readonly files: string;
};

export function sentDirectoriesOf({ task }: Pick<ServiceSpec, 'task'>): readonly SentDirectory[] {
  const archives = task.runtime?.case === 'container' ? archivesOf(task.runtime.value) : undefined;
  return mountsOf(task)
    .filter(isSentDirectory)
    .map(({ source, target }) => {
      const parts = archives?.get(cleanPath(target)) ?? [];
      return { source, target, parts, files: parts.map(({ secretName }) => secretName).join() };
    });
}

/** The directories whose volumes get other files from a service after this change. */
export function changedDirectories(
  before: ServiceSpec | undefined,
  after: ServiceSpec,
): readonly SentDirectory[] {
  const old = before === undefined ? [] : sentDirectoriesOf(before);
  return sentDirectoriesOf(after).filter(
    ({ source, files }) => !old.some((each) => each.source === source && each.files === files),
  );
}

/** The spec's targets whose volume gets other files from one of the others. */
export const contestedTargets = (
  spec: ServiceSpec,
  others: readonly ServiceSpec[],
): readonly string[] =>
  sentDirectoriesOf(spec).flatMap(({ source, target, files }) =>
    others.flatMap(sentDirectoriesOf).some((each) => each.source === source && each.files !== files)
      ? target
      : [],
  );

/** In the container: the key files that the service's read-only directories leave out (KEYF8). */
export const withheldPathsOf = (spec: ServiceSpec | undefined): readonly string[] =>
  spec?.annotations.labels[LABELS.withheld.key]?.split('\n') ?? [];
