import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createBindSources } from './bind-sources.ts';

test('missing directories are created; files and sockets are left alone', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skein-binds-'));
  t.after(() => rmSync(root, { recursive: true }));
  writeFileSync(join(root, 'file'), '');
  const warnings = createBindSources(
    ['a/b', 'file', 'file/below', 'app.sock'].map((name) => join(root, name)),
  );
  assert.deepEqual(readdirSync(root).toSorted(), ['a', 'file']);
  assert.ok(statSync(join(root, 'a/b')).isDirectory());
  assert.equal(warnings.length, 1);
  assert.match(warnings[0] ?? '', /^cannot create .*file\/below for a bind mount: /);
});

test('[GONE1] a directory that has held data is not created again, even as a parent', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skein-binds-'));
  t.after(() => rmSync(root, { recursive: true }));
  const paths = ['db', 'db/wal', 'new'].map((name) => join(root, name));
  const [warning = ''] = createBindSources(paths, [root, join(root, 'db')]);
  assert.deepEqual(readdirSync(root), ['new']);
  assert.match(warning, /db has held data and is missing.*mkdir -p /);
});
