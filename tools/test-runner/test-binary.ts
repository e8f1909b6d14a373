/** Builds the single file and its packages for the end-to-end tests; see `test/support/skein-command.ts`. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from './stages.ts';

/** Resolves with the path of a copy that lasts until this process exits, or undefined if the build fails. */
export async function buildTestBinary(): Promise<string | undefined> {
  const hasDpkg = spawnSync('dpkg-deb', ['--version']).status === 0;
  const args = hasDpkg ? ['tools/packages/build.ts', '--quick'] : ['tools/binary/build.ts'];
  const child = spawn(process.execPath, args, {
    stdio: 'inherit',
    cwd: ROOT,
  });
  const [status]: unknown[] = await once(child, 'exit');
  if (status !== 0) return undefined;
  // Another build may replace out/skein while the tests run.
  const copy = join(ROOT, 'out', `tests-${process.pid}`, 'skein');
  process.on('exit', () => rmSync(dirname(copy), { recursive: true, force: true }));
  cpSync(join(ROOT, 'out/skein'), copy);
  return copy;
}
