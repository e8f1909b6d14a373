import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  EMPTY_DIRECTORY,
  packArchive,
  readOutline,
} from '../../../../../shared/host/file-archive.ts';
import { partTarget } from '../../../../../shared/model/data/sent-archives.ts';
import { Secret, Task } from '../../../../../shared/wire/gen/objects.ts';
import { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import { MountType } from '../../../../../shared/wire/gen/types.ts';
import { TaskArchives } from './task-archives.ts';

test('[KEYF8] a restored archive is unpacked without the withheld files, into another volume', async () => {
  const file = { kind: 'file', mode: 0o644, data: Buffer.from('x') } as const;
  const about = {
    spared: [],
    carried: [{ paths: ['key'], parts: 1, bytes: 1 }],
    bytes: 1,
    lacksGit: false,
  };
  const data = Buffer.concat([
    packArchive([
      { ...EMPTY_DIRECTORY, about },
      { ...file, path: 'page' },
    ]),
    packArchive([EMPTY_DIRECTORY, { ...file, path: 'key', ignoredAs: 'key' }]),
  ]);
  async function unpacked(labels: Record<string, string>) {
    const spec = ContainerSpec.create({
      labels,
      mounts: [{ type: MountType.TMPFS, target: '/www', readonly: true }],
      secrets: [
        { secretId: 'a', target: { case: 'file', value: { name: partTarget('/www', 0) } } },
      ],
    });
    const archives = new TaskArchives(Task.create(), {
      context: {},
      spec,
      secret: () => Secret.create({ spec: { data } }),
      config: () => assert.fail(),
    });
    const outline = await readOutline(archives.archiveAt('/www') ?? assert.fail());
    return {
      volume: archives.sources.spec.mounts[0]?.source,
      paths: outline.map(({ path }) => path),
    };
  }
  const [whole, limited] = [await unpacked({}), await unpacked({ 'skein.withheld': '/www/key' })];
  assert.deepEqual(whole.paths, ['', 'page', 'key']);
  assert.deepEqual(limited.paths, ['', 'page']);
  assert.notEqual(limited.volume, whole.volume);
});
