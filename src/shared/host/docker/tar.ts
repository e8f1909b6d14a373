/** Writes small tar archives (ustar) for the engine: images, and files for containers. Reads single files. */
import assert from 'node:assert/strict';

export type TarEntry = {
  /** Without a leading slash; at most 100 bytes, or 255 where it can be split at a slash. */
  readonly path: string;
  readonly mode: number;
  readonly uid?: number;
  readonly gid?: number;
} & (
  | { readonly kind: 'file'; readonly data: Uint8Array }
  | { readonly kind: 'directory' }
  | { readonly kind: 'link'; readonly target: string }
);

const BLOCK = 512;

export function tar(entries: readonly TarEntry[]): Buffer {
  const parts: Uint8Array[] = [];
  for (const entry of entries) {
    const data = entry.kind === 'file' ? entry.data : new Uint8Array(0);
    parts.push(header(entry, data.length), data, Buffer.alloc(-data.length & (BLOCK - 1)));
  }
  parts.push(Buffer.alloc(2 * BLOCK));
  return Buffer.concat(parts);
}

/** For a file that is streamed. Its content and the padding to a whole block must follow. */
export const tarFileHeader = (path: string, sizeBytes: number): Buffer =>
  header({ kind: 'file', path, mode: 0o644, data: new Uint8Array(0) }, sizeBytes);

const TYPES = { file: '0', link: '2', directory: '5' } as const;

function header(entry: TarEntry, sizeBytes: number): Buffer {
  const block = Buffer.alloc(BLOCK);
  const [prefix, name] = splitPath(entry.path);
  const octal = (value: number, at: number, width: number): void => {
    block.write(value.toString(8).padStart(width - 1, '0'), at, 'latin1');
  };
  block.write(name, 0);
  octal(entry.mode, 100, 8);
  octal(entry.uid ?? 0, 108, 8);
  octal(entry.gid ?? 0, 116, 8);
  octal(sizeBytes, 124, 12);
  octal(0, 136, 12);
  block.fill(' ', 148, 156);
  block.write(TYPES[entry.kind], 156);
  if (entry.kind === 'link') block.write(entry.target, 157);
  block.write('ustar\u000000', 257);
  block.write(prefix, 345);
  let sum = 0;
  for (const byte of block) sum += byte;
  block.write(`${sum.toString(8).padStart(6, '0')}\0 `, 148);
  return block;
}

function splitPath(path: string): [prefix: string, name: string] {
  const bytes = Buffer.byteLength(path);
  if (bytes <= 100) return ['', path];
  const slash = path.indexOf('/', path.length - 100);
  assert(slash > 0 && slash <= 155 && bytes <= 255, `path too long for an archive: ${path}`);
  return [path.slice(0, slash), path.slice(slash + 1)];
}

/** The first entry of an archive from the engine; undefined if it is neither a file nor a symbolic link. */
export function firstTarEntry(
  archive: Buffer,
):
  | { readonly kind: 'file'; readonly data: Buffer }
  | { readonly kind: 'link'; readonly target: string }
  | undefined {
  let longTarget: string | undefined;
  for (let at = 0; at + BLOCK <= archive.length;) {
    const field = (from: number, width: number): string =>
      archive.toString('utf8', at + from, at + from + width).split('\0')[0] ?? '';
    const size = Number.parseInt(field(124, 12), 8);
    const data = archive.subarray(at + BLOCK, at + BLOCK + size);
    const type = field(156, 1);
    if (type === TYPES.file) return { kind: 'file', data };
    if (type === TYPES.link) return { kind: 'link', target: longTarget ?? field(157, 100) };
    // A PAX header describes the next entry.
    if (type !== 'x') break;
    longTarget = /^\d+ linkpath=(.*)$/m.exec(data.toString())?.[1];
    at += BLOCK + Math.ceil(size / BLOCK) * BLOCK;
  }
  return undefined;
}
