/** Data in anonymous volumes, which goes with its container (ANON4). */
import { isJob } from '../../model/checks/service-checks.ts';
import { type DataUse, isWithin } from '../../model/data.ts';
import { replacesRunningTasks } from '../../model/dirty.ts';
import { isSameContainer, namedVolumeText, protectionText } from '../../model/node-data.ts';
import { storedImageOf } from '../../model/stored-images.ts';
import type { AnonymousVolume } from '../../wire/gen/mounts.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { originOf } from '../build-origin.ts';
import { type Facts, type Finding, taskCount, type Version, versionOf, warning } from './facts.ts';
import { displacesTask, introduced, type Update } from './update.ts';
import { asksForOverlap } from '../../model/data-sharing.ts';
import { masksSentPath } from '../../model/sent-masks.ts';

export const NOT_MOVED = 'A task that moves to another node starts without that data';
export const AT_RISK =
  'That data is not backed up, and is lost when the service is updated, stopped or removed, or starts on another node, as during a reboot';

function whereKept(service: string, { target, inside }: AnonymousVolume): string {
  const outer = inside.startsWith('/') ? `the bind mount ${inside}` : `volume ${inside}`;
  return `service ${service} keeps ${target} in an anonymous volume${inside === '' ? '' : `, not in ${outer}`}`;
}

/** For data that can still be saved. */
export const anonymousText = (service: string, volume: AnonymousVolume, effect: string): string =>
  `${whereKept(service, volume)}. ${effect}. ${protectionText(service, volume.target)}`;

function findingOf({ name, uses }: Version, { target }: DataUse, effect: string): Finding {
  const [outer] = uses
    .filter((use) => use.kind !== 'anonymous' && isWithin(target, use.target))
    .toSorted((a, b) => b.target.length - a.target.length);
  const where = whereKept(name, { target, inside: outer?.name ?? '' });
  return warning(
    'discarded',
    name,
    target,
    `${where}. ${effect}. To keep such data, ${namedVolumeText(name, target)}`,
  );
}

const holdsData = (spec: Version['spec'], { kind, writes, target }: DataUse): boolean =>
  kind === 'anonymous' && writes && !isJob(spec) && !masksSentPath(spec.task, target);

/** For a change that ends containers of the service. A job's volumes last for one run by design. */
export function lostVolumes(facts: Facts, service: Service, effect: string): Finding[] {
  const version = versionOf(service.spec, service, facts);
  const uses = version.uses.filter((use) => holdsData(service.spec, use));
  if (uses.length === 0 || facts.nodeIdsOf(service).length === 0) return [];
  return uses.map((use) => findingOf(version, use, effect));
}

function effectOf(update: Update, from: Version['spec']): string | undefined {
  const to = update.after.spec;
  const overlaps = asksForOverlap(update.isRollback ? to.rollback : to.update);
  if (
    taskCount(to) === 0 ||
    !isSameContainer(from.task, to.task) ||
    (overlaps && replacesRunningTasks(from, to))
  )
    return 'This change discards that data';
  if (taskCount(to) < taskCount(from))
    return 'This change discards the data of the replicas that it removes';
  return displacesTask(update) ? NOT_MOVED : undefined;
}

export function* discarded(update: Update): Iterable<Finding> {
  const { facts, stored, after } = update;
  const effect = stored && taskCount(stored.spec) > 0 ? effectOf(update, stored.spec) : undefined;
  if (stored !== undefined && effect !== undefined) {
    // Each deploy replaces the containers of a built service, and a daily question is not read (CHG6).
    const dangerous = storedImageOf(stored.spec.task) === undefined && !originOf(stored.spec);
    for (const finding of lostVolumes(facts, stored, effect)) yield { ...finding, dangerous };
  }
  for (const use of introduced(update, holdsData))
    if (use.mount !== undefined) yield { ...findingOf(after, use, AT_RISK), dangerous: false };
}
