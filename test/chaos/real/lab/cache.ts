/** What is made once for all runs: a Docker disk with the images, Node for the containers, and the last release. */
import { existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { TEST_CACHE } from '../../../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { imagesDirectory } from '../../../support/images.ts';
import { LAST_RELEASE } from '../../../support/old-version.ts';
import type { Host } from './host.ts';
import { shell } from './shell.ts';

const ROOT = join(import.meta.dirname, '../../../..');

/** Runs that start together may each make the directory. The first to finish wins. */
async function cached(
  name: string,
  make: (directory: string) => Promise<unknown>,
): Promise<string> {
  const directory = join(TEST_CACHE, name);
  if (existsSync(directory)) return directory;
  const draft = mkdtempSync(`${directory}-`);
  try {
    await make(draft);
    if (!existsSync(directory)) renameSync(draft, directory);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return directory;
}

/** The directory with two disks for a new host, and the files of Node's image in `node`. `host` must be off. */
export function hostTemplate(host: Host): Promise<string> {
  const images = imagesDirectory();
  return cached(`chaos-postgres-nginx-${basename(images)}`, async (draft) => {
    await shell(`cd '${host.directory}'
      for disk in skein docker; do truncate -s 4G $disk.ext4; mkfs.ext4 -q -m0 -J size=16 $disk.ext4; done
      mkdir ${draft}/node; tar -xOf ${images}/node.tar layer.tar | tar -xC ${draft}/node`);
    await host.powerOn();
    await host.shell(`docker load -i ${images}/postgres.tar; docker load -i ${images}/nginx.tar
      tar -cC ${draft}/node --exclude=./usr . | docker import - local/base`);
    await host.docker.stop();
    // Docker does not sync the layers that it unpacks, and would keep empty files in them after a power cut.
    await host.shell(`cd /var/lib/docker; rm -r engine-id network
      chattr +S overlay2 overlay2/l; chattr -R +S image; sync -f .`);
    await host.cutPower();
    await shell(`cp --sparse=always '${host.directory}'/*.ext4 ${draft}`);
  });
}

/** Builds the single file of the last release, or of another commit, from the git history. */
export async function lastRelease(commit = LAST_RELEASE): Promise<string> {
  const directory = await cached(`skein-${commit}`, (draft) =>
    shell(`mkdir ${draft}/source; cd ${draft}/source
      git -C '${ROOT}' archive ${commit} | tar -x
      cp -a '${ROOT}/node_modules/.' node_modules
      '${process.execPath}' tools/binary/build.ts
      mv out/skein ..; rm -r ${draft}/source`),
  );
  return join(directory, 'skein');
}

/** Builds the single file of the working tree. */
export async function buildBinary(): Promise<string> {
  await shell(`'${process.execPath}' '${ROOT}/tools/binary/build.ts'`);
  return join(ROOT, 'out/skein');
}
