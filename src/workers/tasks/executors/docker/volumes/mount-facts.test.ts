import assert from 'node:assert/strict';
import { mkdir, mkdtempDisposable, realpath, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import { kindOfSource, mountFactsOf } from './mount-facts.ts';

test('[BIND2] only a directory on a local file system is local', async () => {
  await using scratch = await mkdtempDisposable(join(await realpath(tmpdir()), 'binds-'));
  const at = (name: string): string => join(scratch.path, name);
  for (const name of ['local', 'a share/db', 'a share/disk', 'a share2', 'pool'])
    await mkdir(at(name), { recursive: true });
  await writeFile(at('file'), '');
  await symlink(at('a share/db'), at('link'));
  const share = at('a share').replaceAll(' ', String.raw`\040`);
  const table = [
    '/dev/sda1 / ext4 rw 0 0',
    `systemd-1 ${share} autofs rw 0 0`,
    `nas:/export ${share} nfs4 rw 0 0`,
    `/dev/sdb1 ${share}/disk xfs rw 0 0`,
    `disks ${at('pool')} fuse.mergerfs rw 0 0`,
    '',
  ].join('\n');
  const expected = {
    local: 'local',
    file: 'portable',
    'a share/db': 'portable',
    link: 'portable',
    'a share/disk': 'local',
    'a share2': 'local',
    pool: 'local',
    absent: undefined,
  };
  for (const [name, kind] of Object.entries(expected))
    assert.equal(await kindOfSource(at(name), table), kind, name);
});

test('[BIND2] a volume with o: bind is judged by its device', async () => {
  const volumeOptions = { driverConfig: { options: { o: 'bind', device: import.meta.filename } } };
  const spec = ContainerSpec.create({ mounts: [{ source: 'd', target: '/d/', volumeOptions }] });
  const mount = {
    Type: 'volume',
    Name: 'd',
    Source: tmpdir(),
    Destination: '/d',
    RW: true,
  } as const;
  assert.deepEqual((await mountFactsOf(spec, [mount]))?.portableTargets, ['/d']);
});
