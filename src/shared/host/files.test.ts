import assert from 'node:assert/strict';
import { mkdtempDisposable, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { writeFileAtomic } from './files.ts';

test('a file is replaced as a whole or not at all, and no temporary file stays', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-files-'));
  const path = join(directory.path, 'file');
  await writeFile(`${path}.new`, 'left by a crash', { mode: 0o600 });
  await writeFileAtomic(path, 'old');
  await writeFileAtomic(path, (file) => file.writeFile('new'), { uniqueSuffix: '.1' });
  const failing = writeFileAtomic(path, async (file) => {
    await file.writeFile('half');
    throw new Error('disk full');
  });
  await assert.rejects(failing, /disk full/);
  assert.equal(await readFile(path, 'utf8'), 'new');
  assert.equal((await stat(path)).mode & 0o777, 0o600);
  assert.deepEqual(await readdir(directory.path), ['file']);
});
