import assert from 'node:assert/strict';
import { mkdir, mkdtempDisposable, rm, writeFile } from 'node:fs/promises';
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
import { readPart } from './file-parts.ts';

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
