/**
 * Divides the copy of Docker Compose's directory between this machine and production (MOVE12, MOVE16 to MOVE18).
 *
 * A node takes every file that it was not sent for a container's. So the copy gets the manifest of a deploy that never
 * happened, which sent the server's versions of the source, and this machine's ignored files, which production has
 * overwritten since. The move's own archive, and every later one, then follows the ordinary rules.
 */
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { pathsText } from '../../../shared/client/consequences/sent-files.ts';
import { type Outline, outlineOf } from '../../../shared/host/file-archive.ts';
import * as manifest from '../../../shared/host/sent-manifest.ts';
import { CommandError } from '../command-error.ts';
import { contentsAt } from '../move-in/host.ts';
import type { GitIgnores } from './git-ignores.ts';
import { isPlaceholder } from './local-files.ts';
import type { LocalTree } from './local-tree.ts';
import type { Original } from './stored-binds.ts';

/** It outranks every service, so the copy keeps the server's owners. */
const CLAIM = { service: '', uid: 0, gid: 0, rank: Number.MAX_SAFE_INTEGER };

/** @param tree with its ignored files */
function manifestOf(tree: LocalTree, outline: Outline, found: string[], git?: GitIgnores): string {
  const sent = new Map<string, manifest.PathRecord>();
  for (const [at, entry] of outline.entries()) {
    const [kind, digest = ''] = found[at]?.split('-') ?? [];
    const record = manifest.recordOf({ ...entry, data: Buffer.from(digest, 'hex') });
    // A clone lacks an untracked file, and must not delete the server's.
    const isServers = kind !== 'directory' && git?.isTracked(entry.path) === false;
    if (kind === entry.kind)
      sent.set(entry.path, isServers ? { ...record, overrides: [] } : record);
  }
  for (const entry of outlineOf(tree.entries.filter(({ ignoredAs }) => ignoredAs !== undefined)))
    sent.set(entry.path, { ...manifest.recordOf(entry), overrides: [] });
  for (const path of tree.ignored.keys())
    sent.getOrInsert(path, { signatures: [manifest.ABSENT], isSpared: true, overrides: [] });
  return manifest.manifestText({ ...manifest.NO_MANIFEST, sent, claim: CLAIM });
}

/** Leaves the copy's manifest in `manifests`. @throws CommandError if the archive may mix two machines' data */
export async function compareWithOriginal(
  { directory, volume, shell, manifests }: Original,
  tree: LocalTree,
  git: GitIgnores | undefined,
  outline: Outline = [],
): Promise<readonly Finding[]> {
  const { name, uses } = tree.source;
  const paths = outline.map(({ path }) => `${directory}/${path}`);
  const found = shell && paths.length > 0 ? await contentsAt(shell, paths) : [];
  manifests?.set(volume, manifestOf(tree, outline, found, git));
  const [unclear, replaced]: [string[], string[]] = [[], []];
  for (const [at, { path, kind, data, ignoredAs }] of outline.entries()) {
    const isSame = found[at] === manifest.contentOf(kind, data);
    if (isSame || kind === 'directory' || ignoredAs !== undefined || isPlaceholder(path)) continue;
    if (git?.isTracked(path) !== true || (found[at] && tree.isDatabase(path))) unclear.push(path);
    else if (found[at]) replaced.push(path);
  }
  if (unclear.length > 0) {
    throw new CommandError([
      `cannot send ${name}: these files may be data of this machine, and the server's ${directory} ${shell ? 'has other versions or none' : 'cannot be compared'}: ${pathsText(unclear)}`,
      '  In a Git repository, have Git track the source and ignore the data. Or mount a named volume, or add ":ro" if services only read the directory',
    ]);
  }
  const text = `${name} replaces files that differ on the server: ${pathsText(replaced)}. The server's versions stay in ${directory}. If they are data, have Git ignore them`;
  return replaced.length > 0 ? [warning('move-in', uses[0]?.service ?? '', volume, text)] : [];
}
