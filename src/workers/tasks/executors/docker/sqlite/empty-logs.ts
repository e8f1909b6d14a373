/**
 * A restarted container has the SQLite logs of its last run, which the node has already applied or given up. Another
 * container may have changed the database since, so SQLite must not replay them (DOC212).
 */
import { posix } from 'node:path';
import { Readable } from 'node:stream';
import type Docker from 'dockerode';
import { call, callOptional } from '../../../../../shared/host/docker/calls.ts';
import { readTar, tar, type TarEntry } from '../../../../../shared/host/docker/tar.ts';

/** The engine cannot delete a file, but an empty log has no effect. Unlike this process, it follows links safely. */
export async function emptyLogs(container: Docker.Container, database: string): Promise<void> {
  const entries: TarEntry[] = [];
  for (const path of ['-wal', '-shm', '-journal'].map((suffix) => database + suffix)) {
    const archive = await callOptional(() => container.getArchive({ path }));
    if (archive === undefined) continue;
    await readTar(Readable.from(archive), async ({ name, type, mode = 0, uid = 0, gid = 0 }) => {
      if (type === 'file' && name === posix.basename(path))
        entries.push({ kind: 'file', path: name, mode, uid, gid, data: new Uint8Array() });
    });
  }
  if (entries.length === 0) return;
  const archive = await tar(entries);
  await call(() => container.putArchive(archive, { path: posix.dirname(database) }));
}
