import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UNREPORTED } from '../../../model/data/data.ts';
import { stoppedSpec } from '../../../model/stopped.ts';
import { timestampOf } from '../../../model/time.ts';
import { Service } from '../../../wire/gen/objects.ts';
import { Release } from '../../../wire/gen/releases.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import { MountType } from '../../../wire/gen/types.ts';
import { NamedVolume } from '../../../wire/gen/volumes.ts';
import { withoutDangersEndedByRestore } from './restored.ts';

/** The backup is of 1000, the bad release of 2000, the stop of 3000 and the restore of 4000. */
const WAY_BACK = {
  releases: [2000],
  stoppedMs: 3000,
  isStopped: true,
  rewinds: [{ at: 4000, to: 1000 }],
  usedBy: ['shop_api'],
  otherMounts: [] as object[],
  codes: ['started', 'earlier-value', 'downgrade', 'port-exposed'],
};

function planAfter(changes: Partial<typeof WAY_BACK> = {}) {
  const way = { ...WAY_BACK, ...changes };
  const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data' }, ...way.otherMounts];
  const running = ServiceSpec.create({
    annotations: { name: 'shop_api' },
    mode: { case: 'replicated', value: { replicas: 1n } },
    task: { runtime: { case: 'container', value: { image: 'api:2', mounts } } },
  });
  const spec = way.isStopped ? stoppedSpec(running) : running;
  const rewinds = way.rewinds.map(({ at, to }) => ({ at: timestampOf(at), to: timestampOf(to) }));
  const dangers = way.codes.map((code) => ({ code, service: 'shop_api', text: code }));
  const plan = { refusals: [], changes: [], steps: [], services: [], dangers, warnings: way.codes };
  return withoutDangersEndedByRestore(plan, {
    services: [Service.create({ spec, meta: { updatedAt: timestampOf(way.stoppedMs) } })],
    volumes: [
      NamedVolume.create({ name: 'data', usedBy: way.usedBy, record: { rewinds } }),
      NamedVolume.create({ name: 'cache', usedBy: way.usedBy, record: {} }),
      NamedVolume.create({ name: 'sent', usedBy: way.usedBy, record: { hasOnlySentFiles: true } }),
    ],
    reports: () => UNREPORTED,
    later: way.releases.map((ms) => Release.create({ time: timestampOf(ms) })),
  });
}

const dangersAfter = (changes: Partial<typeof WAY_BACK>) =>
  planAfter(changes).dangers?.map(({ code }) => code);

const mount = (source: string, keys = {}) => ({
  otherMounts: [{ type: MountType.VOLUME, source, target: '/other', ...keys }],
});

test('[CHG54] after a restore, earlier values and images are no dangers, but all others stay', () => {
  assert.deepEqual(planAfter().warnings, ['started', 'earlier-value', 'port-exposed']);
  for (const changes of [{}, mount('sent'), mount('cache', { readonly: true })])
    assert.deepEqual(dangersAfter(changes), ['started', 'port-exposed']);
});

test('[CHG54] both stay unless a restore has undone all later releases, and something is stopped', () => {
  const cases = {
    'no restore': { rewinds: [] },
    'no later release': { releases: [] },
    'a backup of a later release': { releases: [2000, 500] },
    'a release after the restore': { releases: [5000, 2000] },
    'a reverted restore': { rewinds: [...WAY_BACK.rewinds, { at: 5000, to: 3500 }] },
    "another stack's restore": { usedBy: ['blog_api'] },
    'nothing to start': { codes: ['earlier-value', 'downgrade'] },
  };
  for (const [name, changes] of Object.entries(cases))
    assert.deepEqual(dangersAfter(changes), { ...WAY_BACK, ...changes }.codes, name);
});

test('[CHG54] a downgrade stays if the current image may have written any of the data', () => {
  const cases = {
    'it runs': { isStopped: false },
    'it ran after the restore': { stoppedMs: 5000 },
    'another volume': mount('cache'),
    'a volume without a record': mount('unknown'),
    'a host path': mount('/srv/data', { type: MountType.BIND }),
  };
  for (const [name, changes] of Object.entries(cases))
    assert.deepEqual(dangersAfter(changes), ['started', 'downgrade', 'port-exposed'], name);
});
