/** Programs that benchmarks need. They are installed from conda-forge when they are first used. */
import { chmodSync, copyFileSync, existsSync, mkdirSync, mkdtempSync } from 'node:fs';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { CADDY } from '../../test/support/caddy-program.ts';
import { missingCommands, run } from '../../test/support/run.ts';
import { Undo } from '../../test/support/undo.ts';
import { CannotRun } from '../kit/cannot-run.ts';

/**
 * The versions to install. Each program is a single file that needs nothing else from its package.
 */
const VERSIONS = { caddy: CADDY.version, nomad: '1.11.3', traefik: '3.7.1' } as const;

/**
 * Installs into a temporary directory and renames it, so that an interrupted installation leaves
 * nothing under the final name.
 */
function install(name: string, version: string, directory: string): void {
  using undo = new Undo();
  mkdirSync(TEST_CACHE, { recursive: true });
  const partial = mkdtempSync(join(TEST_CACHE, 'partial-'));
  undo.add('remove the download', () => rmSync(partial, { recursive: true, force: true }));
  const environment = join(partial, 'environment');
  run('micromamba', 'create', '-yq', '-p', environment, '-c', 'conda-forge', `${name}=${version}`);
  copyFileSync(join(environment, 'bin', name), join(partial, name));
  rmSync(environment, { recursive: true });
  chmodSync(partial, 0o755);
  renameSync(partial, directory);
}

/**
 * The command that runs a program: the one on the `PATH`, or else the one in the test cache.
 *
 * @throws CannotRun if it is in neither and cannot be installed.
 */
export function requireProgram(name: keyof typeof VERSIONS): string {
  if (missingCommands(name).length === 0) return name;
  const version = VERSIONS[name];
  const directory = join(TEST_CACHE, `${name}-${version}`);
  if (!existsSync(directory)) {
    if (process.getuid?.() !== 0 || missingCommands('micromamba').length > 0) {
      throw new CannotRun(
        `${name} is not installed; put it on the PATH, or run as root with micromamba to install it from conda-forge`,
      );
    }
    process.stderr.write(`installing ${name} ${version} in ${directory} ...\n`);
    install(name, version, directory);
  }
  return join(directory, name);
}
