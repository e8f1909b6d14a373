/** Finds and prepares the version that the working tree is compared with. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import * as v from 'valibot';
import { LAST_RELEASE } from '../../test/support/old-version.ts';
import type { Undo } from '../../test/support/undo.ts';
import { CannotRun } from '../kit/cannot-run.ts';
import { onDisk } from '../raft/disk.ts';

export type Base = { readonly name: string; readonly checkout: string };

function run(cwd: string, command: string, ...args: string[]): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd, encoding: 'utf8' });
  if (status === 0) return stdout.trim();
  throw new CannotRun(`${command} ${args.join(' ')} failed: ${error?.message ?? stderr.trim()}`);
}

function lastRelease(tree: string): string {
  const tags = run(tree, 'git', 'tag', '--list', '--sort=-version:refname', 'v*').split('\n');
  return tags.find((tag) => /^v[\d.]+$/.test(tag)) ?? LAST_RELEASE;
}

function commitOf(tree: string, name: string): string | undefined {
  const args = ['rev-parse', '--verify', '--short', '--end-of-options', `${name}^{commit}`];
  const { status, stdout } = spawnSync('git', args, { cwd: tree, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

/**
 * Fetches from origin if the wanted commit is missing, or if a shallow clone may lack a newer
 * release tag.
 */
function fetchIfMissing(tree: string, wanted: string | undefined): void {
  const isShallow = run(tree, 'git', 'rev-parse', '--is-shallow-repository') === 'true';
  const isHere = commitOf(tree, wanted ?? lastRelease(tree)) !== undefined;
  if (isHere && (wanted !== undefined || !isShallow)) return;
  if (!run(tree, 'git', 'remote').split('\n').includes('origin')) return;
  run(tree, 'git', 'fetch', '--tags', ...(isShallow ? ['--unshallow'] : []), 'origin');
}

const Versions = v.optional(v.record(v.string(), v.string()), {});
const Manifest = v.object({ dependencies: Versions, devDependencies: Versions });

const manifestOf = (checkout: string): v.InferOutput<typeof Manifest> =>
  v.parse(Manifest, JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')));

/** Shares the working tree's packages, unless that would hide the cost of an updated one. */
function installPackages(tree: string, checkout: string): void {
  const { dependencies, devDependencies } = manifestOf(tree);
  const ours = { ...devDependencies, ...dependencies };
  const needed = Object.entries(manifestOf(checkout).dependencies);
  if (needed.every(([name, version]) => ours[name] === version)) {
    symlinkSync(join(tree, 'node_modules'), join(checkout, 'node_modules'));
  } else {
    run(checkout, 'npm', 'ci', '--no-audit', '--no-fund');
  }
}

/** Extracts a commit of the repository in `tree`: the last release, unless another is `wanted`. */
export function extractBase(tree: string, wanted: string | undefined, undo: Undo): Base {
  fetchIfMissing(tree, wanted);
  const name = wanted ?? lastRelease(tree);
  const commit = commitOf(tree, name);
  if (commit === undefined)
    throw new CannotRun(`commit "${name}" not found; name another with --base`);
  const checkout = mkdtempSync(join(onDisk(), 'skein-bench-base-'));
  undo.add('remove the base version', () => rmSync(checkout, { recursive: true }));
  run(tree, 'git', 'archive', `--output=${join(checkout, 'source.tar')}`, commit);
  run(checkout, 'tar', '-xmf', 'source.tar');
  installPackages(tree, checkout);
  return { name: name === commit ? name : `${name} (${commit})`, checkout };
}

/** The checkout that `SKEIN_BASE` names. */
export function preparedBase(directory: string): Base {
  const checkout = resolve(directory);
  const missing = ['bin/skein.ts', 'node_modules'].find(
    (path) => !existsSync(join(checkout, path)),
  );
  if (missing === undefined) return { name: checkout, checkout };
  throw new CannotRun(
    `${checkout} has no ${missing}; set SKEIN_BASE to a checkout in which "npm ci" has run`,
  );
}
