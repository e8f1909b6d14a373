/** What the rollback of `--atomic` leaves out: upgrades, and services that had finished (RLS130, RLS170). */
import { jobTest } from '../../../model/services/releases.ts';
import {
  blamesOthers,
  choosesRollback,
  imageOf,
  keptText,
  runsImage,
  upgradesAmong,
} from '../../../model/services/undo-rule.ts';
import { ofStack } from '../../../stack/labels.ts';
import type { Release, ReleaseCheck } from '../../../wire/gen/releases.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { readReports } from '../../data-notes.ts';
import { nameOf } from '../draft.ts';
import { listReleases } from '../releases.ts';
import { byName, hasOnlyNewImage, keptBy, readChanges, readNetworkIds, type Undo } from './undo.ts';

export type AtomicFailure = {
  readonly release: Release | undefined;
  readonly check: ReleaseCheck | undefined;
  /** The names of the services that have failed. */
  readonly failed: readonly string[];
};

const hasOtherImage = (spec: ServiceSpec, other: ServiceSpec | undefined): boolean =>
  other === undefined || imageOf(spec) !== imageOf(other);

/** The specs that failed releases and other commands have left running between the two releases. */
async function readSpecsSince(
  cluster: Cluster,
  { stack, number: good }: Release,
  { release, check }: AtomicFailure,
): Promise<ServiceSpec[]> {
  const read = async (number: number, before = false) =>
    (await cluster.releases.GetRelease({ stack, number, before })).specs.services;
  const found = release && check ? [...(await read(release.number, true))] : [];
  for (const { number, restorable, undone, upgrades } of await listReleases(cluster, stack)) {
    if (number <= good || number === release?.number || !restorable) continue;
    const specs = await read(number);
    found.push(...specs.filter((spec) => !undone || upgrades.includes(nameOf({ spec }))));
  }
  return found;
}

/** The result has a `cause` if the services of the good release might not work with an upgrade. */
export async function keptByAtomic(
  cluster: Cluster,
  good: Release,
  failure: AtomicFailure,
): Promise<
  (Pick<Undo, 'upgrades' | 'notes'> & { readonly finished: string[] }) | { readonly cause: string }
> {
  const { specs } = await cluster.releases.GetRelease({ stack: good.stack, number: good.number });
  const services = ofStack(good.stack, (await cluster.control.ListServices({})).services);
  const now = services.map(({ spec }) => spec);
  const since = await readSpecsSince(cluster, good, failure);
  const isJob = jobTest([...specs.services, ...since, ...now]);
  const target = byName(specs.services.filter((spec) => !isJob(spec)));
  const networkIds = await readNetworkIds(cluster);
  const changes = await readChanges(cluster, services, target, {
    failed: failure.failed,
    hostNetworkId: networkIds.get('host'),
  });
  // Such an image may have converted the data, whatever has become of its service since.
  const older = byName(since.filter((spec) => hasOtherImage(spec, target.get(nameOf({ spec })))));
  const removed = [...older]
    .filter(([name]) => !changes.has(name))
    .map(([name, spec]) => ({ before: target.get(name), spec, tasks: [], hasFailed: true }));
  const present = [...changes.values()].filter(
    (each) => runsImage(each) || older.has(nameOf(each)),
  );
  const upgrades = upgradesAmong(
    [...present, ...removed].filter(({ spec }) => !isJob(spec) && !choosesRollback(spec)),
    {
      earlier: [...target].flatMap(([name, spec]) =>
        hasOtherImage(spec, changes.get(name)?.spec) ? spec : [],
      ),
      stack: now,
      reports: await readReports(cluster),
      isBlameless: failure.check ? blamesOthers(failure.check, byName(now)) : () => false,
    },
  );
  const blocking = upgrades.find((each) => each.hasFailed || !hasOnlyNewImage(each, networkIds));
  if (blocking !== undefined) return { cause: keptText(nameOf(blocking)) };
  const { finished: all = [], changed = [] } = failure.check ?? {};
  const finished = all.filter((name) => target.has(name));
  const named = finished.filter((name) => changed.includes(name));
  return { ...keptBy(upgrades.map(nameOf), named), finished };
}
