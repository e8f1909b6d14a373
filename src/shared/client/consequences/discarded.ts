/** Data in anonymous volumes, which goes with its container unless it is kept (ANON4). */
import { isJob } from '../../model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../model/compose-defaults.ts';
import { type DataUse, isWithin, dataKindOf } from '../../model/data/data.ts';
import { replacesRunningTasks } from '../../model/services/dirty.ts';
import {
  externalVolumeText,
  isSameContainer,
  namedVolumeText,
  protectionText,
} from '../../model/data/node-data.ts';
import { storedImageOf } from '../../model/images/stored-images.ts';
import type { AnonymousVolume } from '../../wire/gen/mounts.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { originOf } from '../build-origin.ts';
import { type Facts, type Finding, taskCount, type Version, versionOf, warning } from './facts.ts';
import { displacesTask, introduced, type Update } from './update.ts';
import { asksForOverlap } from '../../model/data/data-sharing.ts';
import { followsImage, keepsWrites } from '../../model/data/sent-masks.ts';
import { cleanPath, mountsOf } from '../../model/tasks/docker-socket.ts';
import { isStopped } from '../../model/stopped.ts';
import { overlapWarning } from './second-writer.ts';
import type { Mount } from '../../wire/gen/types.ts';

export const NOT_MOVED = 'A task that moves to another node starts without that data';
export const AT_RISK =
  'That data is not backed up, and is lost when the service is updated, stopped or removed, or starts on another node, as during a reboot';

function whereKept(
  service: string,
  { target, inside }: Pick<AnonymousVolume, 'target' | 'inside'>,
): string {
  const outer = inside.startsWith('/') ? `the bind mount ${inside}` : `volume ${inside}`;
  return `service ${service} keeps ${target} in an anonymous volume${inside === '' ? '' : `, not in ${outer}`}`;
}

/** For data that can still be saved. */
export const anonymousText = (service: string, volume: AnonymousVolume, effect: string): string =>
  `${whereKept(service, volume)}. ${effect}. ${protectionText(service, volume.target)}`;

function findingOf(
  { name, uses }: Version,
  { target }: DataUse,
  effect: string,
  advice = `To keep such data, ${namedVolumeText(name, target)}. The new volume starts empty`,
): Finding {
  const [outer] = uses
    .filter((use) => use.kind !== 'anonymous' && isWithin(target, use.target))
    .toSorted((a, b) => b.target.length - a.target.length);
  const where = whereKept(name, { target, inside: outer?.name ?? '' });
  return warning('discarded', name, target, `${where}. ${effect}. ${advice}`);
}

const holdsData = (spec: Version['spec'], { kind, writes, target }: DataUse): boolean =>
  kind === 'anonymous' && writes && !isJob(spec) && !followsImage(spec, target);

/** The service's anonymous volumes that outlast its containers. A Docker Engine as leader lists none. */
const keptVolumesOf = (facts: Facts, { spec }: Service): readonly AnonymousVolume[] =>
  facts
    .binds()
    ?.find(({ service }) => service === spec.annotations.name)
    ?.anonymousVolumes.filter(({ isKept }) => isKept) ?? [];

/** For a change that ends containers of the service. A job's volumes last for one run by design. */
export function lostVolumes(facts: Facts, service: Service, effect: string): Finding[] {
  const version = versionOf(service.spec, service, facts);
  const uses = version.uses.filter((use) => holdsData(service.spec, use));
  if (uses.length === 0 || facts.nodeIdsOf(service).length === 0) return [];
  const kept = keptVolumesOf(facts, service).map(({ target }) => target);
  return uses
    .filter(({ target }) => !kept.includes(target))
    .map((use) => findingOf(version, use, effect));
}

function writtenUses(facts: Facts, service: Service): readonly DataUse[] {
  const { uses } = versionOf(service.spec, service, facts);
  return uses.filter(
    (use) =>
      holdsData(service.spec, use) &&
      keptVolumesOf(facts, service).some(
        ({ target, isUnwritten }) => target === use.target && !isUnwritten,
      ),
  );
}

const namesOf = (facts: Facts, service: Service, { target }: DataUse): readonly string[] =>
  keptVolumesOf(facts, service).find((volume) => volume.target === target)?.names ?? [];

/**
 * How to keep using the data of a kept volume. A new named volume would be empty.
 *
 * @param mount what the change mounts at that path
 */
function reuseText(
  service: string,
  target: string,
  names: readonly string[],
  mount?: Mount,
): string {
  const [name] = names;
  const kind = mount && dataKindOf(mount);
  if (name !== undefined && names.length === 1) {
    if (kind === 'volume')
      return `To keep using that data, define the top-level volume for ${target} as "${externalVolumeText(name)}"`;
    if (mount === undefined)
      return `To mount that data by name, ${namedVolumeText(service, target, name)}`;
  }
  const where =
    name === undefined ? '' : `It is in ${names.map((each) => `volume ${each}`).join(', ')}. `;
  return `${where}To keep using it, copy it out with "skein cp" before this change, and back in afterwards`;
}

/** For a change that leaves kept volumes without a container (ANON28). */
function prunableVolumes(facts: Facts, service: Service): Finding[] {
  const { name } = service.spec.annotations;
  return writtenUses(facts, service).flatMap((use) => {
    const names = namesOf(facts, service, use).filter((each) => facts.isPrunable?.(each));
    if (names.length === 0) return [];
    const text =
      `service ${name} keeps ${use.target} in an anonymous volume on a node with a Docker version before 23 (${names.join(', ')}). ` +
      'While no container mounts it, a plain "docker volume prune" deletes that data. Pause any job that prunes on its node, ' +
      'or upgrade Docker there. Until then, a prune deletes unused named volumes too';
    return { ...warning('discarded', name, names.join(), text), dangerous: false };
  });
}

/** @param successors the specs of the same change, which may mount the volumes by name */
export function removedVolumes(
  facts: Facts,
  service: Service,
  successors: readonly Version['spec'][],
  deletesVolumes = false,
): Finding[] {
  const lost = lostVolumes(facts, service, 'Removing the service deletes that data');
  if (deletesVolumes) return lost;
  const mounted = new Set(
    successors.flatMap(({ task }) => mountsOf(task)).map(({ source }) => source),
  );
  const left = writtenUses(facts, service).filter((use) => {
    const names = namesOf(facts, service, use);
    return names.length === 0 || names.some((name) => !mounted.has(name));
  });
  const version = versionOf(service.spec, service, facts);
  const isGlobal = service.spec.mode?.case === 'global';
  // A new service may be this one under another name, and would start empty.
  const known = new Set(facts.services.map(({ spec }) => spec.annotations.name));
  const dangerous = isGlobal || successors.some(({ annotations }) => !known.has(annotations.name));
  const effect = isGlobal
    ? 'That data stays on its node, but a service that is created again starts without it'
    : 'That data stays on its node until "skein volume rm", and only a service of the same name gets it back';
  return [
    ...lost,
    ...prunableVolumes(facts, service),
    ...left.map((use) => {
      const advice = reuseText(version.name, use.target, namesOf(facts, service, use));
      return { ...findingOf(version, use, effect, advice), dangerous };
    }),
  ];
}

const overlaps = ({ after: { spec: to }, isRollback }: Update, from: Version['spec']): boolean =>
  asksForOverlap(isRollback ? to.rollback : to.update) && replacesRunningTasks(from, to);

/** What a change can still do to data that is kept. A global service's data passes from container to container. */
function* ofWritten(update: Update, stored: Service): Iterable<Finding> {
  const { facts, after } = update;
  for (const use of writtenUses(facts, stored)) {
    const { target } = use;
    const mount = mountsOf(after.spec.task).find((each) => cleanPath(each.target) === target);
    const names = namesOf(facts, stored, use);
    // From now on it is a named volume.
    if (names.length === 1 && mount?.source === names[0]) continue;
    const isMounted =
      mount === undefined ? use.mount === undefined : dataKindOf(mount) === 'anonymous';
    const isOverlap = overlaps(update, stored.spec);
    const isPassedOn =
      stored.spec.mode?.case !== 'global' || (!isOverlap && !isStopped(after.spec));
    if (!isMounted || !isPassedOn || !keepsWrites(after.spec, target)) {
      const effect =
        'After this change, that data stays on its node, but the service starts without it';
      const advice = reuseText(after.name, target, names, mount);
      yield {
        ...findingOf(versionOf(stored.spec, stored, facts), use, effect, advice),
        dangerous: true,
      };
    } else if (isOverlap) {
      yield { ...overlapWarning(after, use), dangerous: false };
    } else if (taskCount(after.spec) > 0 && taskCount(after.spec) < taskCount(stored.spec)) {
      const effect = 'The data of the replicas that this change removes stays on their nodes';
      yield { ...findingOf(after, use, effect, 'Scale up again to get it back'), dangerous: false };
    }
  }
}

function effectOf(update: Update, from: Version['spec']): string | undefined {
  const to = update.after.spec;
  if (taskCount(to) === 0 || !isSameContainer(from.task, to.task) || overlaps(update, from))
    return 'This change discards that data';
  if (taskCount(to) < taskCount(from))
    return 'This change discards the data of the replicas that it removes';
  return displacesTask(update) ? NOT_MOVED : undefined;
}

export function* discarded(update: Update): Iterable<Finding> {
  const { facts, stored, after } = update;
  const effect = stored && taskCount(stored.spec) > 0 ? effectOf(update, stored.spec) : undefined;
  if (stored !== undefined && effect !== undefined) {
    // Each deploy replaces the containers of a built service, and Swarm discards their volumes without asking (CHG23).
    const isBuilt = storedImageOf(stored.spec.task) !== undefined || Boolean(originOf(stored.spec));
    const dangerous = !isBuilt || hasComposeDefaults(stored.spec.annotations);
    for (const finding of lostVolumes(facts, stored, effect)) yield { ...finding, dangerous };
  }
  if (stored !== undefined) yield* ofWritten(update, stored);
  // A stopped service keeps its containers.
  if (stored && !isStopped(after.spec) && taskCount(after.spec) < taskCount(stored.spec))
    yield* prunableVolumes(facts, stored);
  for (const use of introduced(update, holdsData))
    if (use.mount !== undefined && !keepsWrites(after.spec, use.target))
      yield { ...findingOf(after, use, AT_RISK), dangerous: false };
}
