/** Stand-ins for public images, which `npm test -- install` builds with `tools/install/images/`. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import type { DockerEngine } from './dockerd.ts';

const SOURCES = join(import.meta.dirname, '../../tools/install/images');

/** Where the images are cached. The name changes with their sources and with Node's version. */
export function imagesDirectory(): string {
  const hash = createHash('sha256').update(process.version);
  for (const file of readdirSync(SOURCES).toSorted())
    hash.update(readFileSync(join(SOURCES, file)));
  return join(TEST_CACHE, `images-${hash.digest('hex').slice(0, 12)}`);
}

/** Why the images cannot be loaded; undefined if they can. */
export function whyNoImages(): string | undefined {
  if (existsSync(imagesDirectory())) return undefined;
  return 'the test images are not built; run `npm test -- install` as root on Debian';
}

/** Gives the engine postgres, redis, nginx and node, under the names that `examples/shop` uses. */
export async function loadImages(engine: DockerEngine): Promise<void> {
  const directory = imagesDirectory();
  for (const file of readdirSync(directory)) {
    await engine.docker('load', `--input=${join(directory, file)}`);
  }
}
