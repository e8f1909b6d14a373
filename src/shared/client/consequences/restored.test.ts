import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UNREPORTED } from '../../model/data/data.ts';
import { stoppedSpec } from '../../model/stopped.ts';
import { timestampOf } from '../../model/time.ts';
import { Service } from '../../wire/gen/objects.ts';
import { Release } from '../../wire/gen/releases.ts';
import { ServiceSpec } from '../../wire/gen/specs.ts';
import { MountType } from '../../wire/gen/types.ts';
import { NamedVolume } from '../../wire/gen/volumes.ts';
import { restoreOf } from './restored.ts';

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
  addedMounts: [] as object[],
};

const specWith = (mounts: object[]) =>
  ServiceSpec.create({
    annotations: { name: 'api' },
    mode: { case: 'replicated', value: { replicas: 1n } },
    task: { runtime: { case: 'container', value: { mounts } } },
  });

function restoreAfter(changes: Partial<typeof WAY_BACK> = {}) {
  const way = { ...WAY_BACK, ...changes };
  const running = specWith([...way.mounts, ...way.addedMounts]);
  const spec = way.isStopped ? stoppedSpec(running) : running;
  const rewinds = way.rewinds.map(({ at, to }) => ({ at: timestampOf(at), to: timestampOf(to) }));
  const backupAt = timestampOf(1000);
  return restoreOf({
    services: [Service.create({ spec, meta: { updatedAt: timestampOf(way.stoppedMs) } })],
    earlier: [specWith(way.mounts)],
    later: way.releases.map((ms) => Release.create({ time: timestampOf(ms) })),
    volumes: [
      NamedVolume.create({ name: 'data', backupAt, record: { rewinds } }),
      NamedVolume.create({ name: 'unrestored', backupAt, record: {} }),
      NamedVolume.create({ name: 'cache', record: {} }),
      NamedVolume.create({ name: 'sent', backupAt, record: { hasOnlySentFiles: true } }),
    ],
    reports: () => UNREPORTED,
  });
}

const also = (...args: Parameters<typeof mount>) => ({ mounts: [mount('data'), mount(...args)] });

test('[CHG54] a restore undoes the time between its backup and itself', () => {
  const { hasUndone, covers } = restoreAfter() ?? assert.fail();
  assert.deepEqual([500, 1500, 4500].map(hasUndone), [false, true, false]);
  assert.equal(covers('another'), false);
  for (const changes of [{}, also('sent'), also('cache', { readonly: true })])
    assert.equal(restoreAfter(changes)?.covers('api'), true);
});

test('[CHG54] it counts only if it is whole, follows the stop, and undoes all later releases', () => {
  const cases = {
    'no restore': { rewinds: [] },
    'no backup': { mounts: [mount('cache')] },
    'only some of the volumes': also('unrestored'),
    'nothing is stopped': { isStopped: false },
    'a stop after the restore': { stoppedMs: 5000 },
    'no later release': { releases: [] },
    'a backup of a later release': { releases: [2000, 500] },
    'a release after the restore': { releases: [5000, 2000] },
    'a reverted restore': { rewinds: [...WAY_BACK.rewinds, { at: 5000, to: 3500 }] },
  };
  for (const [name, changes] of Object.entries(cases))
    assert.equal(restoreAfter(changes), undefined, name);
});

test('[CHG54] it does not cover a service that writes other data too', () => {
  const cases = {
    'a volume without backups': also('cache'),
    'a volume without a record': also('unknown'),
    'a host path': also('/srv/data', { type: MountType.BIND }),
    'a volume of a later release': { addedMounts: [mount('unrestored')] },
  };
  for (const [name, changes] of Object.entries(cases))
    assert.equal(restoreAfter(changes)?.covers('api'), false, name);
});
