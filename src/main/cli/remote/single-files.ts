/** Gives a file that is mounted by itself its mode, and lets services write to it (MNG52). */
import { posix } from 'node:path';
import type { MountOptions } from '../../../shared/stack/compose/mount-options.ts';
import type { BindSource } from './bind-sources.ts';

const SQLITE = Buffer.from('SQLite format 3\0');

/** Whether the file is there to be written, not to configure a service. */
export function holdsState(name: string, data: Uint8Array): boolean {
  const start = Buffer.from(data.subarray(0, SQLITE.length));
  const isBlank =
    data.length < SQLITE.length && /^\s*(?:\{\s*\}|\[\s*\])?\s*$/.test(start.toString());
  return isBlank || SQLITE.equals(start) || /^acme.*\.json$/.test(posix.basename(name));
}

/** The umasks 002 and 022 must give the same spec. */
const modeOf = (mode: number): number => mode & ((mode & 0o006) === 0o004 ? 0o757 : 0o777);

export function singleFileOptions(
  { name, uses }: BindSource,
  { data, mode }: { readonly data: Uint8Array; readonly mode: number },
): readonly MountOptions[] {
  const isWritten = uses.some(({ mount }) => !mount.readonly);
  const isState = holdsState(name, data);
  return uses.map(({ service, target, mount }) => {
    const kept = { name, writes: !mount.readonly, isState };
    return { service, target, file: { mode: modeOf(mode), ...(isWritten && { kept }) } };
  });
}
