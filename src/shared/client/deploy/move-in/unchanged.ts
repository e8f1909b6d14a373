/**
 * A move changes no data and no database (MOVE13, MOVE14). Its files may differ from those that Compose has run, and
 * its --yes agrees only to the move. No stored service exists yet, so each new one is compared with its containers.
 */
import { shellQuote } from '../../../kit/shell-quote.ts';
import { type DataUse, declaredSpecData, isTmpfs, isWithin } from '../../../model/data/data.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import { cleanPath, mountsOf } from '../../../model/tasks/docker-socket.ts';
import { containerOf } from '../../../spec/edit.ts';
import { canonicalImage } from '../../../spec/image-names.ts';
import { hasDataOf, mayHoldData } from '../../../stack/foreign-data.ts';
import { IMAGE_LABEL } from '../../../stack/labels.ts';
import type { Node } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { ForeignMount } from '../../../wire/gen/volumes.ts';
import type { OldContainer, OldProject } from './project.ts';

export type Surroundings = {
  readonly containers: OldProject;
  /** Of all services of the files. */
  readonly names: readonly string[];
  readonly nodes: readonly Node[];
  readonly isBuilt: (spec: ServiceSpec) => boolean;
};

export const writtenImage = (spec: ServiceSpec): string =>
  spec.annotations.labels[IMAGE_LABEL] ?? containerOf(spec).image;

/** The same tag counts, because it gets another digest only if the user asks for that. */
export const keepsImage = ({ image, digest }: OldContainer, spec: ServiceSpec): boolean =>
  canonicalImage(image) === canonicalImage(writtenImage(spec)) ||
  containerOf(spec).image.endsWith(`@${digest}`);

const repositoryOf = (image: string): string => canonicalImage(image).replace(/[:@][^/]*$/, '');

/** Whether the service has a mount at one of the container's paths, and the same data or program. */
function isRenamed({ image, mounts }: OldContainer, spec: ServiceSpec): boolean {
  const isAlike = repositoryOf(image) === repositoryOf(writtenImage(spec));
  return declaredSpecData(spec).some((use) =>
    mounts.some((mount) => mount.target === use.target && (isAlike || hasDataOf(mount, use))),
  );
}

/** The mounts whose data the service keeps, and those for which it gets something else. The rest is merely dropped. */
function compareData({ mounts, imageVolumes }: OldContainer, spec: ServiceSpec, all: OldProject) {
  const uses = declaredSpecData(spec);
  const inUse = new Set(all.flatMap((each) => each.mounts.map(({ volume }) => volume)));
  // The leader has such a volume filled, or refuses it (FOR5).
  const isCopy = ({ kind, target }: ForeignMount, use: DataUse): boolean =>
    use.target === target &&
    (kind === 'directory' || kind === 'anonymous') &&
    (use.kind === 'anonymous' || (use.kind === 'volume' && !inUse.has(use.key)));
  // A directory behind a symbolic link is listed under both paths.
  const keeps = ({ target }: ForeignMount, use: DataUse): boolean =>
    mounts.some((each) => each.target === target && (hasDataOf(each, use) || isCopy(each, use)));
  // Nodes do not report the files in /etc.
  const changed = uses
    .filter(({ writes, key }) => writes && !isWithin(key, '/etc'))
    .filter((use) => !mounts.some((old) => old.target === use.target && keeps(old, use)));
  const hasNew = changed.some((use) => !mounts.some((old) => keeps(old, use)));
  const data = mounts.filter(({ key }) => mayHoldData(key));
  const kept = data.filter((old) => uses.some((use) => keeps(old, use)));
  const lost = data.filter((old) => {
    if (changed.some((use) => isWithin(use.target, old.target) && !keeps(old, use))) return true;
    const mount = mountsOf(spec.task).find(({ target }) => cleanPath(target) === old.target);
    const isEmptied = mount === undefined ? imageVolumes.includes(old.target) : isTmpfs(mount);
    return old.kind !== 'anonymous' && (isEmptied || (hasNew && !kept.includes(old)));
  });
  return { kept, lost, changed };
}

export function* changeRefusals(spec: ServiceSpec, around: Surroundings): Iterable<string> {
  const { containers, names, nodes, isBuilt } = around;
  const matches = constraintTest(spec.task.placement?.constraints ?? []);
  const { name } = spec.annotations;
  const own = containers.filter(({ service }) => service === name);
  const renamed = containers.filter((old) => !names.includes(old.service) && isRenamed(old, spec));
  const replaced = own.length > 0 ? own : renamed;
  const words = replaced.map((old) => shellQuote(old.name)).join(' ');
  const ways = `with the files and variables that Compose runs, and change them in a second deploy. To go on without a copy of its directories, run on that node: docker stop ${words} && docker rm ${words}`;
  for (const old of replaced) {
    const { kept, lost, changed } = compareData(old, spec, containers);
    const whose = `Docker Compose's ${words} on node ${old.hostname}`;
    for (const { kind, key, target } of lost) {
      const way = kind === 'directory' ? 'Mount that absolute path, or move' : 'Move';
      const inner = changed.find((use) => use.target !== target && isWithin(use.target, target));
      const cause =
        inner && kind === 'directory'
          ? ` at ${inner.target}. If another service mounts that subdirectory, mount the whole directory there instead, under Compose too`
          : '';
      yield `cannot start service ${name} without its data: ${whose} has ${key} at ${target}, and the service would get something else${cause}. ${way} ${ways}`;
    }
    const isExcluded = nodes.some((node) => node.id === old.nodeId && !matches(node));
    if (isExcluded && kept.some(({ kind }) => kind !== 'remote'))
      yield `cannot start service ${name} without its data: its constraints exclude node ${old.hostname}, where Docker Compose has it. Add them in a second deploy`;
    if (kept.length > 0 && !isBuilt(spec) && !keepsImage(old, spec))
      yield `cannot start service ${name} with image ${writtenImage(spec)}: ${whose} has data, and runs ${old.image}. Move ${ways}`;
  }
}
