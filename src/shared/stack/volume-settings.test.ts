/** Modes of volumes in Compose files and cluster files. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeMode, VolumeSettings } from '../wire/gen/volume_records.ts';
import { containerOf } from '../spec/edit.ts';
import { fileKind } from './compose/kind.ts';
import { wholeFile } from './compose/whole-file.ts';
import type { DesiredCluster } from './cluster-file.ts';
import { one, readCompose, withFiles } from './testing/compose.ts';
import { problemsOf, read } from './testing/file-context.ts';

const SERVICE = 'services: { db: { image: postgres, volumes: ["data:/data"] } }\n';
const compose = (volume: string): DesiredCluster =>
  readCompose([`${SERVICE}volumes: { data: ${volume} }`], withFiles({}));

test('[VAPI13] x-skein.mode is kept apart from the services, whose mounts have the label of the stack', () => {
  const desired = compose('{ x-skein: { mode: pinned } }');
  assert.deepEqual(desired.volumes, [{ name: 'shop_data', mode: VolumeMode.PINNED }]);
  assert.deepEqual(desired.services, compose('{}').services);
  assert.deepEqual(containerOf(one(desired)).mounts[0]?.volumeOptions?.labels, {
    'com.docker.stack.namespace': 'shop',
  });
  assert.deepEqual(compose('{ external: true, x-skein: { mode: loose } }').volumes, [
    { name: 'data', mode: VolumeMode.LOOSE },
  ]);
});

test('[VAPI13] unknown keys, modes and labels are errors', () => {
  assert.throws(() => compose('{ x-skein: { snapshots: {} } }'), /unknown key "snapshots"/);
  assert.throws(
    () => compose('{ x-skein: { mode: sticky } }'),
    /follow, pinned, loose or per-node/,
  );
  assert.throws(() => compose('{ mode: follow }'), /move it under "x-skein:"/);
  assert.throws(
    () => compose('{ labels: { com.skein.volume.mode: sticky } }'),
    /"sticky" is not a mode/,
  );
  assert.throws(() => compose('{ labels: { com.skein.volume.epoch: "9" } }'), /is reserved/);
});

test('[VAPI13] a mode on a volume that is never tracked is reported', () => {
  const { volumes, notes } = compose('{ driver_opts: { type: nfs }, x-skein: { mode: follow } }');
  assert.deepEqual(volumes, []);
  assert.match(notes[0]?.text ?? '', /"x-skein" is ignored/);
});

test('[VAPI13] a cluster file sets modes under volumes', () => {
  const text = `workers: 1\n${SERVICE}volumes: { data: { mode: per-node } }`;
  assert.equal(fileKind({ path: 'a.yaml', bytes: Buffer.from(text) }), 'cluster');
  assert.deepEqual(read(text).volumes, [{ name: 'data', mode: VolumeMode.PER_NODE }]);
  const { text: converted } = wholeFile(
    [{ path: 'a.yaml', bytes: Buffer.from(text) }],
    withFiles({}),
    {
      profiles: [],
    },
  );
  assert.deepEqual(readCompose([converted], withFiles({})).volumes, read(text).volumes);
  assert.match(
    problemsOf(`${SERVICE}volumes: { ./data: { mode: follow } }`),
    /is not a volume name/,
  );
});

const protection = (keys: string) => compose(`{ x-skein: ${keys} }`).volumeProtections?.[0];

test('[VAPI17] copies, max_pause and backup are read with their defaults, and change no service', () => {
  const keys =
    '{ copies: { count: 2, every: 1m, failover: manual }, max_pause: 30s, backup: { to: vault, schedule: "0 3 * * *", ' +
    'timezone: Europe/Berlin, keep: { daily: 7 }, before: "psql -c \'select 1\'", after: [sync], pause: false, exclude: ["a b"] } }';
  assert.deepEqual(protection(keys), {
    name: 'shop_data',
    parts: ['copies', 'max_pause', 'backup'],
    settings: VolumeSettings.create({
      copies: { count: 2, every: { seconds: 60 } },
      maxPause: { seconds: 30 },
      backup: {
        to: 'vault',
        schedule: '0 3 * * *',
        timezone: 'Europe/Berlin',
        keep: { daily: 7 },
        before: ['psql', '-c', 'select 1'],
        after: ['sync'],
        noPause: true,
        exclude: ['a b'],
      },
    }),
  });
  assert.deepEqual(compose(`{ x-skein: ${keys} }`).services, compose('{}').services);
  assert.deepEqual(protection('{ copies: 1 }')?.settings.copies, {
    count: 1,
    every: { seconds: 300, nanos: 0 },
    failover: undefined,
    noPause: false,
  });
  assert.equal(protection('{ copies: { pause: false } }')?.settings.copies?.noPause, true);
  assert.deepEqual(protection('{ copies: 0, backup: false }'), {
    name: 'shop_data',
    parts: ['copies', 'backup'],
    settings: VolumeSettings.create(),
  });
  assert.equal(protection('{ mode: follow }'), undefined);
});

test('[VAPI17] automatic failover has a delay and a maximum loss', () => {
  for (const [keys, seconds] of [
    ['', [300, 900]],
    [', after: 30s, max_loss: 1h', [30, 3600]],
  ] as const) {
    const failover = protection(`{ copies: { failover: auto${keys} } }`)?.settings.copies?.failover;
    assert.deepEqual([failover?.after?.seconds, failover?.maxLoss?.seconds], seconds);
  }
});

test('[VAPI17] values outside their limits are errors', () => {
  for (const [keys, problem] of [
    ['{ copies: { failover: auto, count: 0 } }', /needs at least one standby copy/],
    ['{ copies: { failover: auto, after: 29s } }', /from 30s to 24h/],
    [
      '{ copies: { failover: auto, every: 1h } }',
      /max_loss \(15m.*must be longer than the time between copies/,
    ],
    ['{ copies: { max_loss: 15m } }', /need "failover: auto"/],
    ['{ copies: 6 }', /at most 5 copies/],
    ['{ copies: -1 }', /not a whole number/],
    ['{ copies: { every: 1s } }', /at least 10s/],
    ['{ max_pause: 1h }', /from 1s to 10m/],
    ['{ max_pause: soon }', /a duration/],
    ['{ backup: {} }', /"to" is missing/],
    ['{ backup: true }', /false, or keys such as to/],
    ['{ backup: { to: v, schedule: "0 3" } }', /needs 5 fields/],
    ['{ backup: { to: v, keep: { last: 0 } } }', /at least one backup/],
  ] as const) {
    assert.throws(() => protection(keys), problem);
  }
});

test('[BAK15] backups of a volume that is never tracked are stored, so that they are a problem', () => {
  const { volumeProtections } = compose(
    '{ driver_opts: { type: nfs }, x-skein: { backup: { to: vault } } }',
  );
  assert.equal(volumeProtections?.[0]?.settings.backup?.to, 'vault');
});
