/** What the database relies on and lmdb does not document. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { open } from 'lmdb';

const WRITER = `
  const { EncryptedDatabase } = await import('./encrypted-database.ts');
  const { Cipher } = await import('./cipher.ts');
  process.on('SIGXFSZ', () => undefined);
  const database = new EncryptedDatabase(process.argv[1], new Cipher(new Uint8Array(32)));
  const table = database.table('table', String);
  await database.write(() => table.put(1, new Uint8Array(4_000_000))).catch((error) => {
    process.stdout.write(error.message);
  });
`;

test("a failed commit reports its cause, from lmdb's commitError", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-database-'));
  const node = [process.execPath, '--input-type=module', '--eval', WRITER];
  const args = ['-c', 'ulimit -f 2000; exec "$0" "$@"', ...node, join(directory.path, 'data.mdb')];
  const { stdout } = spawnSync('sh', args, { cwd: import.meta.dirname, encoding: 'utf8' });
  assert.match(stdout, /File too large|Input\/output error/);
});

test("[LOG12] each line of lmdb's readerList starts with a reader's process ID", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-database-'));
  const root = open({ path: join(directory.path, 'data.mdb') });
  root.get('key');
  const list = root.readerList();
  await root.close();
  assert.match(list, new RegExp(`^\\s*${process.pid}\\s`, 'm'));
});
