/** `backup restore` for the volumes of a stack. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { ListBackupsResponse, VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { ListNamedVolumesResponse, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { type Mount, MountType } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { FakeTerminal, openControlSocket } from '../../cli/testing/control-socket.ts';
import { implement } from '../../cluster/rpc/service.ts';
import { run, useCluster } from '../testing/typed.ts';

useCluster();

function point(number: number, stored = ['db', 'media'], names = stored): VolumeBackup[] {
  const createdAt = timestampOf(number * 1000);
  const parts = names.map((name) => ({ name, recordId: name }));
  const tags = { stack: 'shop', release: number, parts, earliest: createdAt, latest: createdAt };
  const common = { pauseId: `p${number}`, createdAt, point: tags };
  return stored.map((name) =>
    VolumeBackup.create({ ...common, id: `${name}${number}`, name, recordId: name }),
  );
}

/** Point 3 lacks a part, and point 4 is of one volume. */
const POINTS = [
  ...point(1),
  ...point(2),
  ...point(3, ['db'], ['db', 'media']),
  ...point(4, ['db']),
];

/** Returns the backups of each request, and the messages. */
async function restore(
  words: string,
  listed = POINTS,
  { isStuck = false, lost = ['media'], unused = '' } = {},
): Promise<string> {
  const calls: string[] = [];
  const backups = implement('Backups', {
    ListBackups: ({ name }) =>
      ListBackupsResponse.create({ backups: listed.filter((each) => !name || each.name === name) }),
    Restore: ({ restores }) => {
      calls.push(restores.map(({ backup }) => backup.id).join('+'));
      return { started: [] };
    },
  });
  const volumes = implement('Volumes', {
    ListNamedVolumes: () =>
      ListNamedVolumesResponse.create({
        volumes: ['db', 'media', 'cache'].map((name) => ({
          id: name,
          name,
          usedBy: name === unused ? [] : [name],
          status: lost.includes(name) ? NamedVolumeStatus.NODE_DOWN : NamedVolumeStatus.READY,
          record: {
            name,
            stack: 'shop',
            users: [{ service: name }],
            ...(isStuck &&
              name === 'media' && {
                operation: { snapshot: { id: 'media1' }, otherNames: ['db'] },
              }),
          },
          ...(name !== 'cache' && { backupAt: timestampOf(1) }),
        })),
      }),
  });
  await using own = await openControlSocket({ hasVolumes: false, services: [backups, volumes] });
  const argv = ['-dy', ...words.split(' ')];
  const { stderr } = await run('backup:restore', argv, new FakeTerminal(), own);
  return `${calls.join(' ')}\n${stderr}`;
}

test('[BAK50] a stack returns to its newest whole point, or to the named one', async () => {
  assert.match(await restore('shop'), /^db2\+media2\n.*p4 is newer.*data: cache.*release 2/s);
  assert.match(await restore('shop --id p1'), /^db1\+media1\n/);
  await assert.rejects(restore('shop --id p3'), /no complete backup of media/);
  await assert.rejects(restore('shop --id p9'), /has no restore point p9/);
  await assert.rejects(restore('shop', []), /has no complete restore point/);
});

const WAYS = ['shop', 'db media', '--lost'];
const REBUILT = { lost: ['db', 'media'] };

test('[BAK50] a stack, its volumes and --lost get the same point, although each volume has a newer backup', async () => {
  const failed = [point(2, ['db'], ['db', 'media']), point(3, ['media'], ['db', 'media'])];
  for (const newer of [failed, [point(2, ['db']), point(3, ['media'])]]) {
    const listed = [point(0), point(1), ...newer].flat();
    for (const words of WAYS) {
      assert.match(await restore(words, listed, REBUILT), /^db1\+media1\n.*p3 is newer/);
      assert.match(await restore(`${words} --id p0`, listed, REBUILT), /^db0\+media0\n/);
    }
    assert.match(await restore('db media --separately', listed), /^db2.media3\n/);
  }
});

test('[BAK50] volumes without a common point are refused, with a command for all', async () => {
  const older = [...point(1, ['db']), ...point(17, ['media'])];
  const untagged = older.map((each) => ({ ...each, point: undefined }));
  for (const words of WAYS)
    await assert.rejects(
      restore(words, untagged, REBUILT),
      /: skein backup restore db media --separately$/,
    );
  for (const words of ['db media', '--lost'])
    assert.match(
      await restore(`${words} --separately`, untagged, REBUILT),
      /^db1\+media17\n.*16s apart/,
    );
});

test('[BAK50] [BAK51] a renamed volume does not hold --lost back, and a restore says that nothing mounts it', async () => {
  const listed = [...point(1, ['cache', 'media']), ...point(2)];
  const renamed = { lost: ['db', 'media', 'cache'], unused: 'cache' };
  assert.match(await restore('--lost', listed, renamed), /^cache1\+db2\+media2\n.*release 2/s);
  assert.match(await restore('shop --id p1', listed, renamed), /no service mounts cache/);
  assert.doesNotMatch(await restore('shop', listed, renamed), /no service mounts/);
});

test('[BAK50] the backups of a volume that the stack no longer uses do not count', async () => {
  const output = await restore('shop', [...point(1), ...point(2, ['former'])]);
  assert.match(output, /^db1\+media1\n/);
  assert.doesNotMatch(output, /is newer/);
});

test('[BAK51] restoring a part names the rest, with the command', async () => {
  assert.match(await restore('db --id p1'), /^db1\n.*: skein backup restore db media --id p1\n/);
  assert.match(await restore('--lost'), /^media2\n.*: skein backup restore media db --id p2\n/);
  for (const words of ['shop --id p4', 'db --id p3'])
    assert.match(await restore(words), /^db\d\n.*: skein backup restore db media --id p2\n/s);
});

test('[BAK42] completing a stuck restore does not warn about its other parts', async () => {
  assert.doesNotMatch(await restore('media --id p1', POINTS, { isStuck: true }), /leaves out/);
  assert.match(await restore('media --id p2', POINTS, { isStuck: true }), /leaves out db/);
});

test('the parts of one instant have one time, although they were stored one after the other', async () => {
  const stored = point(1).map((each, at) => ({
    ...each,
    createdAt: timestampOf(5000 + at * 16_000),
  }));
  assert.match(
    await restore('shop', stored),
    /db1 of 1970-01-01T00:00:01Z.*media1 of 1970-01-01T00:00:01Z/,
  );
});

test("[BAK71] another cluster's point is marked, and restored only by its ID", async () => {
  const other = point(2).map((each) => ({ ...each, isOfOtherCluster: true }));
  const listed = [...point(1), ...other];
  for (const words of ['shop', 'db media', 'db', '--lost'])
    assert.match(
      await restore(words, listed),
      /^(?:\+?[a-z]+1)+\n.*another cluster made it.*--id \w+2\n/,
    );
  assert.match(await restore('shop --id p2', listed), /^db2\+media2\n/);
  for (const words of ['shop', 'db'])
    await assert.rejects(restore(words, other), /another cluster.*--id/i);
  const backups = implement('Backups', {
    ListBackups: ({ name }) => ListBackupsResponse.create({ backups: name ? [] : listed }),
  });
  await using own = await openControlSocket({ services: [backups] });
  const { stdout } = await run('backup:ls', ['shop'], new FakeTerminal(), own);
  assert.match(stdout, /CLUSTER\np1 .* this\np2 .* another\n/);
});

test('[BAK78] an unknown point is marked, and a restore without an ID names it and the newest own one', async () => {
  const unknown = point(1).map((each) => ({ ...each, isOfOtherCluster: true, isUnknown: true }));
  const listed = [...unknown, ...point(2)];
  for (const words of ['shop', 'db media', 'db', 'db --separately', 'db --as old', '--lost']) {
    await assert.rejects(restore(words, listed), /--id \w+1 or --id \w+2$/m);
    await assert.rejects(restore(words, unknown), /To restore it, add --id \w+1$/m);
  }
  assert.match(await restore('shop --id p1', listed), /^db1\+media1\n/);
  assert.match(await restore('shop --id p2', listed), /^db2\+media2\n/);
  const backups = implement('Backups', {
    ListBackups: ({ name }) => ListBackupsResponse.create({ backups: name ? [] : listed }),
  });
  await using own = await openControlSocket({ services: [backups] });
  const { stdout } = await run('backup:ls', ['shop'], new FakeTerminal(), own);
  assert.match(stdout, /CLUSTER\np1 .* unknown\np2 .* this\n/);
});

test('backup ls tells a point that is being made from one that has failed', async () => {
  const listed = [1, 2].flatMap((number) => point(number, ['db'], ['db', 'media']));
  const backups = implement('Backups', {
    ListBackups: ({ name }) =>
      ListBackupsResponse.create({ backups: name ? [] : listed, runningPointIds: ['p2'] }),
  });
  await using own = await openControlSocket({ services: [backups] });
  const { stdout } = await run('backup:ls', ['shop'], new FakeTerminal(), own);
  assert.match(stdout, /p1 .*incomplete, without media.*\np2 .*in progress/);
});

test('[BAK58] a volume that has become empty leaves the choice of the point to the user', async () => {
  const emptied = point(2).map((each) => ({ ...each, isEmpty: each.name === 'media' }));
  const listed = [...point(1), ...emptied];
  for (const words of ['shop', 'db media']) {
    const both = new RegExp(
      `no data in media.*restore ${words} --id p2".*restore ${words} --id p1"`,
    );
    await assert.rejects(restore(words, listed), both);
    assert.match(await restore(`${words} --id p2`, listed), /^db2\+media2\n/);
    assert.match(await restore(words, emptied), /^db2\+media2\n/);
    assert.match(await restore(words, [...listed, ...point(3)]), /^db3\+media3\n/);
  }
});

test("[BAK59] an older version's backup is restored with the nearest of the other volumes only with --separately", async () => {
  const listed = [point(10, ['db']), point(15, ['media']), point(60, ['media']), point(64, ['db'])]
    .flat()
    .map((each) => ({ ...each, point: undefined }));
  for (const words of ['shop', 'db media'])
    await assert.rejects(
      restore(`${words} --id db10`, listed),
      /restore db media --separately --id db10$/,
    );
  assert.match(
    await restore('db media --separately --id db10', listed),
    /^db10\+media15\n.*5s apart/s,
  );
  assert.match(
    await restore('db media --separately --id p60', listed),
    /^db64\+media60\n.*4s apart/s,
  );
  for (const words of ['db', 'shop --separately'])
    assert.match(
      await restore(`${words} --id p10`, listed),
      /^db10\n.*restore db media --separately --id p10\n/s,
    );
});

test('[BAK59] a part that has failed is replaced only with --separately', async () => {
  await assert.rejects(restore('db media --id p3'), /no complete backup of media.*--separately/);
  assert.match(await restore('db media --id p3 --separately'), /^db3\+media2\n/);
});

test('[BAK50] the restore of a recreated stack names the last point of its removed volumes', async () => {
  const removed = point(1).map((each) => ({
    ...each,
    recordId: `old-${each.name}`,
    point: undefined,
  }));
  assert.match(
    await restore('shop', [...removed, ...point(2)]),
    /^db2\+media2\n.*removed volumes.*--id p1\n/,
  );
  assert.doesNotMatch(await restore('shop'), /removed volumes/);
});

const MOUNT = { service: 'shop_db', slot: 1, target: '/data' };

/** The volume's name repeats the digit, which is also the number of its point. */
function anonymousBackup(digit: number): VolumeBackup {
  const volume = String(digit).repeat(64);
  const [backup] = point(digit, [volume]);
  const tags = { ...backup?.point, anonymousMounts: [{ ...MOUNT, volume }] };
  return VolumeBackup.create({ ...backup, point: tags });
}

const AFTER_NAMING = [
  { id: 'unused', name: '1'.repeat(64), anonymousMount: MOUNT },
  { id: 'named', name: 'named', usedBy: ['shop_db'] },
  { id: 'shared', name: 'shared', usedBy: ['shop_db', 'shop_web'] },
].map((volume) => ({ ...volume, record: { stack: 'shop' } }));

/** Returns each backup's volume and its destination, and the messages. */
async function restoreAnonymous(
  words: string,
  listed: VolumeBackup[],
  slots: number[] = [],
  replacement?: Init<Mount>,
): Promise<string> {
  let calls: string[] = [];
  const backups = implement('Backups', {
    ListStates: () => ({ states: [], heldServiceIds: [] }),
    ListBackups: ({ name }) =>
      ListBackupsResponse.create({ backups: listed.filter((each) => !name || each.name === name) }),
    Restore: ({ restores }) => {
      calls = restores.map(
        ({ backup, recordId, newName }) => `${backup.name}>${recordId}${newName}`,
      );
      return { started: [] };
    },
  });
  const volumes = implement('Volumes', {
    ListNamedVolumes: () =>
      ListNamedVolumesResponse.create({
        volumes: replacement
          ? AFTER_NAMING
          : slots.map((slot) => ({
              id: `slot${slot}`,
              name: String(slot).padStart(64, 'f'),
              usedBy: ['shop_db'],
              record: { stack: 'shop' },
              anonymousMount: { ...MOUNT, slot, volume: String(slot).padStart(64, 'f') },
            })),
      }),
  });
  await using own = await openControlSocket({ hasVolumes: false, services: [backups, volumes] });
  const annotations = { name: 'shop_db', labels: { 'com.docker.stack.namespace': 'shop' } };
  const mounts = [{ type: MountType.VOLUME, target: '/data', ...replacement }];
  const task = { runtime: { case: 'container', value: { mounts } } } as const;
  if (replacement)
    await own.store.update((tx) =>
      tx.services.create(Service.create({ id: 'db', spec: { annotations, task } })),
    );
  const { stderr } = await run(
    'backup:restore',
    ['-dy', ...words.split(' ')],
    new FakeTerminal(),
    own,
  );
  return `${calls.join(' ')}\n${stderr}`;
}

test('[ANON24] a backup fills the anonymous volume that its slot has now, or returns under its own name', async () => {
  const listed = [anonymousBackup(1), anonymousBackup(2)];
  assert.match(await restoreAnonymous('shop', listed, [2, 1]), /^2+>slot1\n/);
  assert.match(
    await restoreAnonymous('shop --id p1', listed, [1]),
    /^1+>slot1\n.*Volume shop_db:\/data will/s,
  );
  assert.match(await restoreAnonymous('1'.repeat(64), listed, [1]), /^1+>slot1\n/);
  assert.match(await restoreAnonymous('shop', listed), /^2+>2+\n.*shop_db\.1 will start with/s);
  assert.match(await restoreAnonymous('shop --id p1', listed), /^1+>1+\n/);
  assert.match(
    await restoreAnonymous('shop', point(1, ['1'.repeat(64)])),
    /Warning: no service.*external/,
  );
});

test('[ANON26] a backup fills the named volume that has replaced its own, or is refused', async () => {
  const listed = [anonymousBackup(1), ...point(2, ['named'])];
  const into = (mount: Init<Mount>, words = 'shop --id p1') =>
    restoreAnonymous(words, listed, [], mount);
  assert.match(await into({ source: 'named' }), /^1+>named\n.*Volume named will go back/s);
  assert.match(await into({ source: 'named' }, '1'.repeat(64)), /^1+>named\n/);
  assert.match(await into({ source: 'named' }, 'shop'), /^named>named\n/);
  for (const mount of [
    { source: 'shared' },
    { source: 'named', volumeOptions: { subpath: 'db' } },
    { source: '/srv/db', type: MountType.BIND },
  ])
    await assert.rejects(into(mount), /cannot restore anonymous volume.*--separately/s);
  assert.match(await into({ source: 'shared' }, 'shop --id p1 --separately'), /^1+>unused\n/);
});
