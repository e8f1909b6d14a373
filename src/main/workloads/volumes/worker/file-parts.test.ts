import assert from 'node:assert/strict';
import { mkdir, mkdtempDisposable, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  FILE,
  pendingLogOf,
  SENT,
  writersRecordOf,
} from '../../../../shared/host/docker/written-files.ts';
import { FilePart } from '../../../../shared/wire/gen/volumes.ts';
import { readPart, removeFile } from './file-parts.ts';

test('[BIND37] a database is not read until the log of its last writer has been applied', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'skein-file-parts-'));
  const path = join(root.path, 'ab', FILE);
  const read = () => readPart(root.path, FilePart.create({ path }));
  await mkdir(join(root.path, 'ab'));
  await writeFile(join(root.path, 'ab', SENT), '0 sent');
  await writeFile(path, 'SQLite format 3\0'.padEnd(100, '\x02'));
  await writeFile(writersRecordOf(path), JSON.stringify({ writers: [{ id: 'container' }] }));
  await assert.rejects(read(), /has not been applied/);
  await writeFile(writersRecordOf(path), JSON.stringify({ writers: [] }));
  await writeFile(pendingLogOf(path), 'rows');
  await assert.rejects(read(), /has not been applied/);
  await rm(pendingLogOf(path));
  assert.equal((await read())?.data.length, 100);
});

test('[PRV6] an order deletes a kept file with its records, and nothing outside their directory', async () => {
  await using parent = await mkdtempDisposable(join(tmpdir(), 'skein-file-parts-'));
  const root = join(parent.path, 'files');
  for (const directory of [join(root, 'ab'), join(parent.path, 'cd')]) {
    await mkdir(directory, { recursive: true });
    for (const name of [FILE, SENT]) await writeFile(join(directory, name), '');
    await removeFile(root, FilePart.create({ path: join(directory, FILE) }));
  }
  assert.deepEqual(
    [await readdir(root), await readdir(join(parent.path, 'cd'))],
    [[], [FILE, SENT]],
  );
});
