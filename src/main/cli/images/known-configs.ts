/** Remembers the config of the last image of each name. Docker reveals it only by exporting the image. */
import { randomUUID } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { valueDigest } from '../../../shared/client/spec-digest.ts';
import { readText, writeFileAtomic } from '../../../shared/host/files.ts';
import { cachePath } from '../cache-path.ts';
import type { LocalImage } from './docker-cli.ts';

const fileOf = (name: string): string => cachePath('configs', valueDigest(name).slice(0, 32));

/** It matches only for the same image and an undamaged config. An ID can cover several platforms. */
const checksumOf = ({ id, platform, diffIds }: LocalImage, base64: string): string =>
  valueDigest([id, platform, diffIds, base64]);

/** Whether this machine has sent an image of that name. */
export const wasSent = async (name: string): Promise<boolean> =>
  (await readText(fileOf(name))) !== undefined;

export async function knownConfig(name: string, image: LocalImage): Promise<Buffer | undefined> {
  const [checksum, base64 = ''] = (await readText(fileOf(name)))?.split('\n') ?? [];
  return checksum === checksumOf(image, base64) ? Buffer.from(base64, 'base64') : undefined;
}

export async function rememberConfig(
  name: string,
  image: LocalImage,
  config: Buffer,
): Promise<void> {
  const [file, base64] = [fileOf(name), config.toString('base64')];
  await mkdir(dirname(file), { recursive: true });
  await writeFileAtomic(file, `${checksumOf(image, base64)}\n${base64}`, {
    uniqueSuffix: randomUUID(),
  });
}
