/** Writes a .tar.gz file. The `tar` of macOS lacks GNU's options, and adds entries for extended attributes. */
import { createWriteStream, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip, type ZlibOptions } from 'node:zlib';
import tar from 'tar-stream';

/** Packs the directory `top` in `parent`. The entries are sorted by name, and belong to root. */
export async function writeTarball(
  file: string,
  parent: string,
  top: string,
  gzip: ZlibOptions = {},
): Promise<void> {
  const pack = tar.pack();
  const add = (name: string): void => {
    const path = join(parent, name);
    const stats = statSync(path);
    const header = { name, mode: stats.mode & 0o777, mtime: stats.mtime };
    if (stats.isDirectory()) {
      pack.entry({ ...header, name: `${name}/`, type: 'directory' }, '');
      for (const child of readdirSync(path).toSorted()) add(join(name, child));
    } else pack.entry({ ...header, type: 'file' }, readFileSync(path));
  };
  add(top);
  pack.finalize();
  await pipeline(pack, createGzip(gzip), createWriteStream(file));
}
