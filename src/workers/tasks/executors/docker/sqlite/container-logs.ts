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

/** Where the header of a log's index counts transactions. */
const COMMITS = { from: 8, to: 12 } as const;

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

async function isRemoved(container: Docker.Container): Promise<boolean> {
  const now = await callOptional(() => container.inspect());
  return now === undefined || ['removing', 'dead'].includes(now.State.Status);
}

/** Calls `use` if the container has written to a log at this path. */
export async function readLog(
  docker: Docker,
  found: Inspected,
  path: string,
  use?: (log: Log) => Promise<void>,
): Promise<'written' | 'none' | 'removed'> {
  const container = docker.getContainer(found.Id);
  try {
    const [archive, entry] = await archiveWith(container, path);
    // The engine gives the same status for a missing log, and for a container that was removed just now.
    if (archive === undefined) return (await isRemoved(container)) ? 'removed' : 'none';
    let result: 'written' | 'none' = 'none';
    await readTar(Readable.from(archive), async ({ name, type, size = 0, mtime }, content) => {
      const isFromImage = Number(mtime) < Date.parse(found.Created) - TIME_SLACK_MS;
      if (name !== entry || type !== 'file' || size === 0 || isFromImage) return;
      result = 'written';
      await use?.({ size, mtimeMs: Number(mtime), content });
    });
    return result;
  } catch (error) {
    // Each stage of a removal fails the read in another way.
    if (await isRemoved(container)) return 'removed';
    throw error;
  }
}

/** A checkpoint can empty a write-ahead log, but its index still shows that it was written. */
export async function hasCommitted(
  docker: Docker,
  found: Inspected,
  target: string,
): Promise<boolean> {
  let header = Buffer.alloc(0);
  await readLog(docker, found, `${target}-shm`, async ({ content }) => {
    for await (const data of content)
      if (header.length < COMMITS.to) header = Buffer.concat([header, data]);
  });
  return header.subarray(COMMITS.from, COMMITS.to).some((byte) => byte !== 0);
}

/** Each connection in WAL mode holds a lock on the database. The kernel lists only those of visible processes. */
function mayHaveOpen({ Id, State }: Inspected, database: string): boolean {
  const cgroups = `/proc/${State.Pid}/cgroup`;
  if (!existsSync(cgroups) || !readFileSync(cgroups, 'utf8').includes(Id)) return true;
  const { ino } = statSync(database, { bigint: true });
  return readFileSync('/proc/locks', 'utf8').includes(`:${ino} `);
}

/**
 * Whether the container may have written to a database in WAL mode, or else may have it open. SQLite deletes a log only
 * when the last connection closes, so a container that has used the database beside another one still has its log.
 */
export async function databaseUseOf(
  docker: Docker,
  { id, target }: { readonly id: string; readonly target: string },
  database: string,
): Promise<'written' | 'open' | 'none'> {
  const container = docker.getContainer(id);
  const path = `${target}-wal`;
  const found = await callOptional(() => container.inspect());
  if (found === undefined) return 'written';
  if (found.State.Running) {
    const info: unknown = await callOptional(() => container.infoArchive({ path }));
    if (info === undefined) return 'none';
    if (pathStatOf(info, path).size > 0) return 'written';
  } else if ((await readLog(docker, found, path)) !== 'none') return 'written';
  if (await hasCommitted(docker, found, target)) return 'written';
  return found.State.Running && mayHaveOpen(found, database) ? 'open' : 'none';
}
