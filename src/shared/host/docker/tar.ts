/** Writes and reads the tar archives that the engine exchanges: images, and files of containers. */
// oxlint-disable-next-line typescript/triple-slash-reference -- the build includes only what is imported
/// <reference path="./tar-stream.d.ts" />
import { constants } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import tarStream, { type Header, type Pack } from 'tar-stream';

export type TarEntry = {
  /** Without a leading slash. */
  readonly path: string;
  readonly mode: number;
  readonly uid?: number;
  readonly gid?: number;
} & (
  | { readonly kind: 'file'; readonly data: Uint8Array }
  | { readonly kind: 'stream'; readonly size: number; readonly data: AsyncIterable<Uint8Array> }
  | { readonly kind: 'directory' }
  | { readonly kind: 'link'; readonly target: string }
);

/** tar-stream writes this in place of any larger user or group ID. */
const HEADER_ID_MAX = 0o777_777;

function headerOf(entry: TarEntry): Header {
  const { path, mode, uid = 0, gid = 0 } = entry;
  const common = {
    name: path,
    // tar-stream replaces a mode of 0 with 0644. The type bit prevents that, and is not written.
    mode: mode | constants.S_IFREG,
    uid,
    gid,
    mtime: new Date(0),
    ...(Math.max(uid, gid) > HEADER_ID_MAX && { pax: { uid: String(uid), gid: String(gid) } }),
  };
  if (entry.kind === 'directory') return { ...common, type: 'directory' };
  if (entry.kind === 'link') return { ...common, type: 'symlink', linkname: entry.target };
  return { ...common, type: 'file', size: entry.kind === 'file' ? entry.data.length : entry.size };
}

async function addEntries(pack: Pack, entries: readonly TarEntry[]): Promise<void> {
  for (const entry of entries) {
    const sink = pack.entry(headerOf(entry));
    if (entry.kind === 'stream')
      await pipeline(Readable.from(entry.data, { objectMode: false }), sink);
    else await pipeline(Readable.from(entry.kind === 'file' ? [entry.data] : []), sink);
  }
  pack.finalize();
}

/** Reads streamed entries one after another, as fast as the archive is consumed. */
export async function* streamTar(entries: readonly TarEntry[]): AsyncGenerator<Uint8Array> {
  const pack = tarStream.pack();
  addEntries(pack, entries).catch((error: Error) => pack.destroy(error));
  yield* pack;
}

export const tar = (entries: readonly TarEntry[]): Promise<Buffer> => buffer(streamTar(entries));

/** Leaving a loop over an entry would destroy the extraction, and so hide the error that ended the loop. */
const keptOpen = (content: Readable): AsyncIterable<Buffer> => ({
  [Symbol.asyncIterator]() {
    const chunks = content[Symbol.asyncIterator]();
    return { next: () => chunks.next() };
  },
});

/** Visits the entries in turn, and skips content that is not read. It settles only after the last visit has ended. */
export async function readTar(
  archive: AsyncIterable<Uint8Array>,
  visit: (header: Header, content: AsyncIterable<Buffer>) => Promise<void>,
): Promise<void> {
  const extract = tarStream.extract();
  let visiting = Promise.resolve();
  extract.on('entry', (header: Header, content: Readable, proceed: () => void) => {
    visiting = (async () => {
      await visit(header, keptOpen(content));
      content.resume();
      proceed();
    })();
    visiting.catch((error: Error) => extract.destroy(error));
  });
  try {
    await pipeline(archive, extract);
  } catch (error) {
    await Promise.allSettled([visiting]);
    const isOversized = error instanceof Error && error.message === 'Header exceeds max size';
    throw isOversized ? new Error('the archive has an oversized header') : error;
  }
  await visiting;
}

type FileOrLink =
  | { readonly kind: 'file'; readonly data: Buffer }
  | { readonly kind: 'link'; readonly target: string };

/** The first entry of an archive from the engine; undefined if it is neither a file nor a symbolic link. */
export async function firstTarEntry(archive: Buffer): Promise<FileOrLink | undefined> {
  const entries: (FileOrLink | undefined)[] = [];
  await readTar(Readable.from([archive]), async ({ type, linkname }, content) => {
    if (type === 'file') entries.push({ kind: 'file', data: await buffer(content) });
    else entries.push(type === 'symlink' ? { kind: 'link', target: linkname ?? '' } : undefined);
  });
  return entries[0];
}
