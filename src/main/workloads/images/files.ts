/** Where a manager keeps blobs: one immutable file each, named by digest and uncompressed size. */
import { join } from 'node:path';
import type { Blob } from '../../../shared/lanes/images.ts';

/** Below `images/`, so that `images/` can be a mount point. */
export const blobsDirectory = (stateDir: string): string => join(stateDir, 'images', 'sha256');

export const blobFileName = ({ digest, size }: Blob): string =>
  `${digest.replace('sha256:', '')}-${size}.zst`;

export function blobOfFileName(name: string): Blob | undefined {
  const [, hex, size] = /^([\da-f]{64})-(0|[1-9]\d*)\.zst$/.exec(name) ?? [];
  return hex === undefined ? undefined : { digest: `sha256:${hex}`, size: Number(size) };
}
