/** The installation that `npm test` and `npm run release` begin with in a fresh clone. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { transform } from 'esbuild';

test('a lock file that this npm would write differently stays as it is', () => {
  using clone = mkdtempDisposableSync(join(tmpdir(), 'skein-clone-'));
  const at = (path: string): string => join(clone.path, path);
  const lock = '{"lockfileVersion":3,"packages":{}}';
  cpSync(join(import.meta.dirname, '../tools/setup.mjs'), at('tools/setup.mjs'));
  mkdirSync(at('node_modules'));
  writeFileSync(at('package.json'), '{"name":"clone"}');
  writeFileSync(at('package-lock.json'), lock);
  const env = { PATH: process.env['PATH'], HOME: clone.path, npm_config_update_notifier: 'false' };
  execFileSync(process.execPath, [at('tools/setup.mjs')], { env, stdio: 'pipe' });
  assert.equal(readFileSync(at('package-lock.json'), 'utf8'), lock);
});

test('an old Node can parse the script, and is refused', async () => {
  using clone = mkdtempDisposableSync(join(tmpdir(), 'skein-clone-'));
  const script = join(clone.path, 'tools/setup.mjs');
  cpSync(join(import.meta.dirname, '../tools/setup.mjs'), script);
  const compiledFor = async (target: string): Promise<string> =>
    (await transform(readFileSync(script), { target })).code;
  assert.equal(await compiledFor('node12.22'), await compiledFor('esnext'));
  const old = `--import=data:text/javascript,Object.defineProperty(process.versions,'node',{value:'12.22.9'})`;
  assert.throws(
    () => execFileSync(process.execPath, [old, script], { stdio: 'pipe' }),
    /too old; install Node 18 or newer/,
  );
});
