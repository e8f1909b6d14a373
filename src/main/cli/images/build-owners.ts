/**
 * The listed stacks of a project share the local name in `image`, but each builds it from its own branch and arguments.
 * So this machine remembers for which stack it has built an image, and `--no-build` gives it to no other (MNG263).
 */
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists } from '../../../shared/host/files.ts';
import { valueDigest } from '../../../shared/client/spec-digest.ts';
import type { Build } from '../../../shared/stack/build.ts';
import { cachePath } from '../cache-path.ts';
import { CommandError } from '../command-error.ts';
import type { LocalImage } from './docker-cli.ts';

const isShared = ({ hasImageKey, project }: Build): boolean =>
  hasImageKey && project.foreignEnvFiles !== undefined;

const stackOf = ({ repository }: Build): string => repository.slice(0, repository.indexOf('/'));

/** Stacks that build the same image from the same sources each get a file. */
const directoryOf = ({ id }: LocalImage): string =>
  cachePath('build-owners', valueDigest(id).slice(0, 32));

export async function recordOwner(build: Build, image: LocalImage): Promise<void> {
  if (!isShared(build)) return;
  await mkdir(directoryOf(image), { recursive: true });
  await writeFile(join(directoryOf(image), stackOf(build)), '');
}

/** @throws CommandError if this machine has built the image only for other stacks */
export async function requireOwner(build: Build, image: LocalImage): Promise<void> {
  const owners = isShared(build) ? await ifExists(readdir(directoryOf(image))) : undefined;
  if (owners === undefined || owners.includes(stackOf(build))) return;
  throw new CommandError(
    `cannot deploy service ${build.key} with --no-build: the local image ${build.image} was built for stack ${owners.join(', ')}. ` +
      `Run "skein build --stack ${stackOf(build)}" first, or promote that stack's release with --images-from`,
  );
}
