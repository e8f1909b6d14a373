import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UNREPORTED } from '../../model/data/data.ts';
import { stoppedSpec } from '../../model/stopped.ts';
import { timestampOf } from '../../model/time.ts';
import { Service } from '../../wire/gen/objects.ts';
import { Release, WayBack } from '../../wire/gen/releases.ts';
import { ServiceSpec } from '../../wire/gen/specs.ts';
import { MountType } from '../../wire/gen/types.ts';
import { NamedVolume } from '../../wire/gen/volumes.ts';
import { isRestored } from './restored.ts';

const mount = (source: string, keys = {}): object => ({
  type: MountType.VOLUME,
  source,
  target: `/${source}`,
  ...keys,
});

/** The backup is of 1000, the bad release of 2000, the stop of 3000 and the restore of 4000. */
const WAY_BACK = {
  releases: [2000],
  stoppedMs: 3000,
  isStopped: true,
  rewinds: [{ at: 4000, to: 1000 }],
  mounts: [mount('data')],
  wayBack: undefined as WayBack | undefined,
};

const specWith = (mounts: object[]) =>
  ServiceSpec.create({
    annotations: { name: 'api' },
    mode: { case: 'replicated', value: { replicas: 1n } },
    task: { runtime: { case: 'container', value: { mounts } } },
  });

function isRestoredAfter(changes: Partial<typeof WAY_BACK> = {}): boolean {
  const way = { ...WAY_BACK, ...changes };
  const running = specWith(way.mounts);
  const spec = way.isStopped ? stoppedSpec(running) : running;
  const rewinds = way.rewinds.map(({ at, to }) => ({ at: timestampOf(at), to: timestampOf(to) }));
  const records = { data: { rewinds }, unrestored: {}, sent: { hasOnlySentFiles: true } };
  return isRestored(Service.create({ spec, meta: { updatedAt: timestampOf(way.stoppedMs) } }), {
    later: way.releases.map((ms) => Release.create({ time: timestampOf(ms) })),
    volumes: Object.entries(records).map(([name, record]) =>
      NamedVolume.create({ name, record: { name, ...record } }),
    ),
    reports: () => UNREPORTED,
    wayBack: way.wayBack,
  });
}

const also = (...args: Parameters<typeof mount>) => ({ mounts: [mount('data'), mount(...args)] });

const COVERED = [{}, also('sent'), also('unrestored', { readonly: true })];
const OTHER_DATA = {
  'another volume': also('unrestored'),
  'a volume without a record': also('unknown'),
  'a host path': also('/srv/data', { type: MountType.BIND }),
};

test('[CHG54] a restore counts if it has all that the service writes, follows the stop, and undoes all later releases', () => {
  for (const changes of COVERED) assert.equal(isRestoredAfter(changes), true);
  const cases = {
    ...OTHER_DATA,
    'no restore': { rewinds: [] },
    'no stop': { isStopped: false },
    'a stop after the restore': { stoppedMs: 5000 },
    'no later release': { releases: [] },
    'a backup of a later release': { releases: [2000, 500] },
    'a release after the restore': { releases: [5000, 2000] },
    'a reverted restore': { rewinds: [...WAY_BACK.rewinds, { at: 5000, to: 3500 }] },
  };
  for (const [name, changes] of Object.entries(cases))
    assert.equal(isRestoredAfter(changes), false, name);
});

function isPredicted(changes: object, stop = ['api']): boolean {
  const wayBack = WayBack.create({ stop, lacking: ['unrestored'] });
  return isRestoredAfter({ ...changes, isStopped: false, rewinds: [], wayBack });
}

test('[CHG55] before the stop, the way back predicts whether the restore will count', () => {
  for (const changes of COVERED) assert.equal(isPredicted(changes), true);
  for (const [name, changes] of Object.entries(OTHER_DATA))
    assert.equal(isPredicted(changes), false, name);
  assert.equal(isPredicted({}, ['another']), false);
});
