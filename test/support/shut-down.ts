/** A power cut for one ext4 file system. */
import assert from 'node:assert/strict';
import { closeSync, openSync } from 'node:fs';

const FS_IOC_SHUTDOWN = 0x8004587dn;
const NO_LOG_FLUSH = 2;

/** Stops a file system at once, so that it loses the writes that were not synced. */
export function shutDown(mountPoint: string): void {
  const { functions: libc } = process.getBuiltinModule('node:ffi').dlopen(null, {
    ioctl: { arguments: ['i32', 'u64', 'buffer'], return: 'i32' },
  });
  const fd = openSync(mountPoint, 'r');
  const result = libc.ioctl(fd, FS_IOC_SHUTDOWN, Buffer.from(Uint32Array.of(NO_LOG_FLUSH).buffer));
  closeSync(fd);
  assert.equal(result, 0, `cannot shut down ${mountPoint}`);
}
