/**
 * A text in an extended attribute of a file. Moves, copies and backups keep it. A container can neither list nor
 * change attributes of the namespace `trusted`, unless it has CAP_SYS_ADMIN.
 */
import { loadFfi } from '../../../../../shared/host/ffi.ts';

const NAME = Buffer.from('trusted.skein.sent\0');
/** ext4 has one block for all attributes of a file. */
const value = Buffer.alloc(4096);

const openLibc = () =>
  loadFfi().dlopen(null, {
    lgetxattr: { arguments: ['buffer', 'buffer', 'buffer', 'u64'], return: 'i64' },
    lsetxattr: { arguments: ['buffer', 'buffer', 'buffer', 'u64', 'i32'], return: 'i32' },
  }).functions;

let libc: ReturnType<typeof openLibc> | undefined;

/** Undefined if the file is missing or has no mark. */
export function markAt(path: string): string | undefined {
  libc ??= openLibc();
  const length = Number(
    libc.lgetxattr(Buffer.from(`${path}\0`), NAME, value, BigInt(value.length)),
  );
  return length < 0 ? undefined : value.toString('utf8', 0, length);
}

/** Returns false if the file is missing, or if this process or the file system cannot store the mark. */
export function setMark(path: string, text: string): boolean {
  // A write changes the file's ctime, after which the next copy reads it again.
  if (markAt(path) === text) return true;
  const bytes = Buffer.from(text);
  libc ??= openLibc();
  return libc.lsetxattr(Buffer.from(`${path}\0`), NAME, bytes, BigInt(bytes.length), 0) === 0;
}
