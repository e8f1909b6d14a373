/**
 * A written single file gets a volume through which it is backed up and restored (BIND42). The file itself stays in
 * its node's state, and no container mounts the volume. It is empty, except between a restore and the next start.
 */
import { withHash } from '../stack-names.ts';

const LENGTH_MAX = 80;
const NAME = /^(.+?)_sent-file-(?:([\w.-]+)-)?[0-9a-f]{8}$/;

/** @param file as in the Compose file */
export function fileVolumeName(stack: string, file: string): string {
  const base = file.slice(file.lastIndexOf('/') + 1).replaceAll(/[^\w.-]/g, '_');
  return `${stack}_${withHash(`sent-file-${base}`, file, LENGTH_MAX)}`;
}

export const isFileVolume = (name: string): boolean => NAME.test(name);

/** Undefined for any other volume. `base` is the file's name in a backup. */
export function parseFileVolume(
  name: string,
): { readonly stack: string; readonly base: string } | undefined {
  const [, stack, base = ''] = NAME.exec(name) ?? [];
  return stack === undefined ? undefined : { stack, base: /^\.*$/.test(base) ? 'file' : base };
}
