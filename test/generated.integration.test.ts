/** The committed wire code matches `proto/`. `test/cli-help.test.ts` and `test/security.test.ts` compare the generated pages. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

const ROOT = join(import.meta.dirname, '..');
const GENERATED = 'src/shared/wire/gen';

test('the generated wire code is current', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-generated-'));
  const options = { cwd: directory.path, encoding: 'utf8' } as const;
  for (const path of ['proto', '.oxfmtrc.json'])
    cpSync(join(ROOT, path), join(directory.path, path), { recursive: true });
  execFileSync(process.execPath, [join(ROOT, 'tools/wire/generate.ts')], options);
  execFileSync(process.execPath, [join(ROOT, 'node_modules/.bin/oxfmt'), GENERATED], options);
  const { status, stdout } = spawnSync('diff', ['-rq', GENERATED, join(ROOT, GENERATED)], options);
  assert.equal(
    status,
    0,
    `${GENERATED} is out of date: run "npm run wire" and commit the result\n${stdout}`,
  );
});
