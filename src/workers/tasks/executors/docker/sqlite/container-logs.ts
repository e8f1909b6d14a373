/** Finds SQLite's logs in the layers of containers. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { IncomingMessage } from 'node:http';
import { posix } from 'node:path';
import { Readable } from 'node:stream';
import type Docker from 'dockerode';
import { pathStatOf } from '../../../../../shared/host/docker/access.ts';
import { call, callOptional, ignoring } from '../../../../../shared/host/docker/calls.ts';
import { readTar } from '../../../../../shared/host/docker/tar.ts';
import type { Inspected } from '../named-container.ts';

/** Archives and some file systems have whole seconds. */
export const TIME_SLACK_MS = 1000;

type Log = {
  readonly size: number;
  readonly mtimeMs: number;
  readonly content: AsyncIterable<Buffer>;
};

/** Also returns the entry's name. While a mount's source is missing, as secrets are after a reboot, only an export works. */
async function archiveWith(
  container: Docker.Container,
  path: string,
): Promise<[NodeJS.ReadableStream | undefined, string]> {
  const info = await ignoring(
    [400, 404, 500],
    call(() => container.infoArchive({ path: '/' })),
  );
  if (info === undefined) return [await call(() => container.export()), path.slice(1)];
  if (info instanceof IncomingMessage) info.resume();
  return [await callOptional(() => container.getArchive({ path })), posix.basename(path)];
}

/** Calls `use` if an ended container has written to a log at this path. */
export async function readLog(
  docker: Docker,
  found: Inspected,
  path: string,
  use?: (log: Log) => Promise<void>,
): Promise<'written' | 'none' | 'removed'> {
  const container = docker.getContainer(found.Id);
  const [archive, entry] = await archiveWith(container, path);
  if (archive === undefined) {
    // The engine gives the same status for a missing log, and for a container that was removed just now.
    const now = await callOptional(() => container.inspect());
    return now === undefined || ['removing', 'dead'].includes(now.State.Status)
      ? 'removed'
      : 'none';
  }
  let result: 'written' | 'none' = 'none';
  await readTar(Readable.from(archive), async ({ name, type, size = 0, mtime }, content) => {
    const isFromImage = Number(mtime) < Date.parse(found.Created) - TIME_SLACK_MS;
    if (name !== entry || type !== 'file' || size === 0 || isFromImage) return;
    result = 'written';
    await use?.({ size, mtimeMs: Number(mtime), content });
  });
  return result;
}

/** Each connection in WAL mode holds a lock on the database. The kernel lists only those of visible processes. */
function mayHaveOpen({ Id, State }: Inspected, database: string): boolean {
  const cgroups = `/proc/${State.Pid}/cgroup`;
  if (!existsSync(cgroups) || !readFileSync(cgroups, 'utf8').includes(Id)) return true;
  const { ino } = statSync(database, { bigint: true });
  return readFileSync('/proc/locks', 'utf8').includes(`:${ino} `);
}

/**
 * Whether the container may have a database in WAL mode open, or rows of its own for it. SQLite deletes a log only when
 * the last connection closes, so whoever has used the database beside another container still has one.
 */
export async function usesDatabase(
  docker: Docker,
  { id, target }: { readonly id: string; readonly target: string },
  database: string,
): Promise<boolean> {
  const container = docker.getContainer(id);
  const path = `${target}-wal`;
  const found = await callOptional(() => container.inspect());
  if (found === undefined) return true;
  if (!found.State.Running) return (await readLog(docker, found, path)) !== 'none';
  const info: unknown = await callOptional(() => container.infoArchive({ path }));
  return info !== undefined && (pathStatOf(info, path).size > 0 || mayHaveOpen(found, database));
}
