/** A move does not copy what Docker Compose's containers only read, so this machine must have those files (MOVE20). */
import { lstatSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { posix } from 'node:path';
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { pathsText } from '../../../shared/client/consequences/sent-files.ts';
import { dataDigestOf } from '../../../shared/host/file-archive.ts';
import { contentOf } from '../../../shared/host/sent-manifest.ts';
import { contentsAt, sourceScript } from '../move-in/host.ts';
import type { Predecessor } from '../move-in/mover.ts';
import type { BindSource } from './bind-sources.ts';
import { GitIgnores } from './git-ignores.ts';
import { isPlaceholder, reading } from './local-files.ts';
import { isLeftOut } from './sent-files.ts';

function localContent(top: string, below: string): string | undefined {
  const path = posix.join(top, below);
  const stats = (below === '' ? statSync : lstatSync)(path, { throwIfNoEntry: false });
  if (stats === undefined || !(stats.isFile() || stats.isSymbolicLink())) return undefined;
  const data = stats.isFile() ? readFileSync(path) : readlinkSync(path);
  return contentOf(stats.isFile() ? 'file' : 'link', dataDigestOf(data));
}

/** Nodes report only writable mounts, so the shell finds the original. @throws Unsendable */
export async function compareReadOnly(source: BindSource, { shell, containers }: Predecessor) {
  const { name, uses } = source;
  const [refusals, dangers]: [string[], Finding[]] = [[], []];
  const seen = new Set(['']);
  for (const { service, target } of uses) {
    const containerId = containers.find((each) => each.service === service)?.id;
    if (shell === undefined || containerId === undefined) continue;
    const script = `from=$(${sourceScript({ containerId, target, directory: '', volume: '' })})
[ -e "$from" ] || exit 0
from=$(readlink -f -- "$from"); printf '%s\\0' "$from"
find "$from" \\( -name .git -o -name .DS_Store \\) -prune -o \\( -type f -o -type l \\) -print0`;
    const [top = '', ...files] = (await shell("list Docker Compose's files", script)).split('\0');
    if (seen.has(top)) continue;
    seen.add(top);
    const paths = files
      .slice(0, -1)
      .map((file) => posix.relative(top, file))
      .filter((path) => !isPlaceholder(path) && !isLeftOut(source, path));
    const local = new Map(
      paths.map((at) => [at, reading(name, () => localContent(source.path, at))]),
    );
    const both = paths.filter((path) => local.get(path) !== undefined);
    const found = await contentsAt(
      shell,
      both.map((path) => posix.join(top, path)),
    );
    const same = new Set(both.filter((path, at) => found[at] === local.get(path)));
    const differing = paths.filter((path) => !same.has(path)).toSorted();
    const git = differing.length > 0 ? await GitIgnores.of(source) : undefined;
    const deleted = await git?.deletedAmong(differing.filter((path) => !local.get(path)));
    const lost = differing.filter((path) => !git?.isTracked(path) && !deleted?.has(path));
    const listed = (all: string[]): string => pathsText(all.map((path) => path || name));
    if (lost.length > 0) {
      refusals.push(
        `cannot send ${name}: service ${service} would lose files of the server's ${top} that Git does not track, and that are missing or different on this machine: ${listed(lost)}`,
        "  Mount that absolute path, or fetch the files. If the server's are outdated, update or remove them there",
      );
    } else if (differing.length > 0) {
      const text = `${name} replaces files that differ on the server: ${listed(differing)}. The server's versions stay in ${top}`;
      dangers.push(warning('move-in', service, '', text));
    }
  }
  return { refusals, dangers };
}
