/** Images made of bytes, and the calls that push them to a manager's store. */
import assert from 'node:assert/strict';
import { zstdCompressSync } from 'node:zlib';
import { digestOf } from '../../src/main/workloads/images/manifests.ts';
import type { Channel } from '../../src/main/cluster/rpc/client.ts';
import type { Blob } from '../../src/shared/lanes/images.ts';
import { IMAGE_STORE } from '../../src/shared/model/images/stored-images.ts';
import type { StoredImage } from '../../src/shared/wire/gen/images.ts';

export const blobOf = (bytes: Uint8Array): Blob => ({
  digest: digestOf(bytes),
  size: bytes.length,
});

export function chunksOf(bytes: Uint8Array): Uint8Array[] {
  const { chunkBytes } = IMAGE_STORE;
  return Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, at) =>
    bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  );
}

export function configOf(layers: readonly Uint8Array[], architecture = 'amd64'): Buffer {
  const rootfs = { type: 'layers', diff_ids: layers.map(digestOf) };
  const config = { Env: ['PATH=/bin'] };
  return Buffer.from(JSON.stringify({ os: 'linux', architecture, config, rootfs }));
}

export async function putBlob(channel: Channel, blob: Blob, compressed: Uint8Array): Promise<void> {
  const upload = channel.service('ImageBlobs').Put();
  await upload.write({ blob });
  for (const data of chunksOf(compressed)) await upload.write({ data });
  await upload.finish();
}

export async function pushImage(
  channel: Channel,
  nameAndTag: string,
  layers: readonly Uint8Array[],
  configs: readonly Uint8Array[] = [configOf(layers)],
): Promise<StoredImage> {
  const [name = '', tag = ''] = nameAndTag.split(':');
  const missing = await channel
    .service('ImageBlobs')
    .ListMissing({ digests: layers.map(digestOf) });
  for (const layer of layers.filter((each) => missing.digests.includes(digestOf(each)))) {
    await putBlob(channel, blobOf(layer), zstdCompressSync(layer));
  }
  const { image } = await channel.service('Images').Commit({ name, tag, configs });
  return image ?? assert.fail('the manager returned no image');
}
