/** Finds the `dockerd` that a test runs. `npm test -- install` installs both versions. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

/** `28` also matches later releases. */
export type EngineVersion = '28' | '20.10';

/** Programs and images that are downloaded or built once for all checkouts on a host. */
export const TEST_CACHE = '/var/cache/skein-tests';

/** Debian 14, which is Debian's testing suite. No stable release has Docker 28 or Pebble 2.10. */
export const NEXT_SUITE = 'forky';

/** Set for a release, which must not depend on programs that can change or disappear without a commit. */
export const IS_PINNED: boolean = process.env['SKEIN_TEST_PINNED'] === '1';

/** Where such programs are. With `IS_PINNED` they are neither installed nor found, so their tests are skipped. */
export const UNPINNED_CACHE: string = IS_PINNED ? join(TEST_CACHE, 'left-out') : TEST_CACHE;

/** Docker 28 with its containerd, runc and libraries, installed beside the system's own engine. */
export const DOCKER_28_DIRECTORY = join(UNPINNED_CACHE, `docker-${NEXT_SUITE}`);

const SYSTEM_DIRECTORIES = ['/usr/sbin', '/usr/bin', '/usr/local/bin'];

export type Dockerd = {
  readonly program: string;
  /** The `PATH` on which it finds the matching containerd and runc. */
  readonly path: string;
};

/** Docker 28, unless `SKEIN_TEST_DOCKER` selects 20.10. */
export function defaultEngineVersion(): EngineVersion {
  const version = process.env['SKEIN_TEST_DOCKER'] ?? '28';
  if (version === '28' || version === '20.10') return version;
  throw new Error(`cannot use SKEIN_TEST_DOCKER=${version}: expected 28 or 20.10`);
}

function hasVersion(program: string, version: EngineVersion): boolean {
  const { status, stdout } = spawnSync(program, ['--version'], { encoding: 'utf8' });
  if (status !== 0) return false;
  const found = /version (\d+\.\d+)/.exec(stdout)?.[1] ?? '';
  return version === '28' ? Number(found) >= 28 : found === version;
}

/** The `dockerd` of this version, or undefined if it is not installed. */
export function findDockerd(version: EngineVersion): Dockerd | undefined {
  const directory = [DOCKER_28_DIRECTORY, ...SYSTEM_DIRECTORIES].find((candidate) =>
    hasVersion(join(candidate, 'dockerd'), version),
  );
  if (directory === undefined) return undefined;
  const path = [directory, ...SYSTEM_DIRECTORIES, process.env['PATH'] ?? ''].join(':');
  return { program: join(directory, 'dockerd'), path };
}

export const notInstalled = (version: EngineVersion): string =>
  `Docker ${version} is not installed; run \`npm test -- install\` as root`;

/** @throws Error if this version is not installed. */
export function requireDockerd(version: EngineVersion): Dockerd {
  const dockerd = findDockerd(version);
  if (dockerd === undefined) throw new Error(`cannot start dockerd: ${notInstalled(version)}`);
  return dockerd;
}
