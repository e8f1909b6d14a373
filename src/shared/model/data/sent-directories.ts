/** Compares the files that specs send into the volumes of their stack's directories. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { SecretReference } from '../../wire/gen/types.ts';
import { LABELS } from '../labels/table.ts';
import { cleanPath, mountsOf } from '../tasks/docker-socket.ts';
import { isTmpfs } from './data.ts';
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

const isBelow = (path: string, directories: readonly string[]): boolean =>
  directories.some((directory) => path.startsWith(`${directory}/`));

/** Gives a restored spec's read-only directories none of the key files that the current one leaves out (KEYF8). */
export function withKeysWithheld(spec: ServiceSpec, current: ServiceSpec | undefined): ServiceSpec {
  const known = withheldPathsOf(spec);
  const targets = mountsOf(spec.task)
    .filter((mount) => isTmpfs(mount) && mount.readonly)
    .map(({ target }) => target);
  const added = withheldPathsOf(current).filter(
    (path) => !known.includes(path) && isBelow(path, targets),
  );
  const { runtime } = spec.task;
  if (added.length === 0 || runtime?.case !== 'container') return spec;
  const label = { [LABELS.withheld.key]: [...known, ...added].toSorted().join('\n') };
  const annotations = { ...spec.annotations, labels: { ...spec.annotations.labels, ...label } };
  const { secrets, labels } = runtime.value;
  const archives = [...archivesOf({ secrets }).keys()];
  const value = {
    ...runtime.value,
    secrets: secrets.filter(({ target }) => !added.includes(target?.value.name ?? '')),
    // The node leaves these out of an archive. A label of the service would not replace the tasks that have them.
    labels: added.some((path) => isBelow(path, archives)) ? { ...labels, ...label } : labels,
  };
  return { ...spec, annotations, task: { ...spec.task, runtime: { ...runtime, value } } };
}
