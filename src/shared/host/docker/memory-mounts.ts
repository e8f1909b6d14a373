/** Docker's copy API does not see a container's tmpfs mounts: it reads and writes the directory below them. */
import { posix } from 'node:path';
import { STATE_DIRECTORY } from '../../model/data/sent-archives.ts';

type Container = {
  readonly Mounts: readonly { readonly Type: string; readonly Destination: string }[];
  readonly HostConfig: { readonly Tmpfs?: Readonly<Record<string, string>> | null | undefined };
};

/** @throws Error if the innermost mount that contains `path` is in memory. Links are not resolved. */
export function refuseMemoryMount({ Mounts, HostConfig }: Container, path: string): void {
  const inMemory = new Map<string, boolean>([
    ['/dev', true],
    ['/dev/shm', true],
  ]);
  for (const target of Object.keys(HostConfig.Tmpfs ?? {})) {
    // That tmpfs only hides the kept files below it, which users fetch with a copy (SENT35).
    inMemory.set(posix.resolve('/', target), posix.basename(target) !== STATE_DIRECTORY);
  }
  for (const { Type, Destination } of Mounts) {
    inMemory.set(posix.resolve('/', Destination), Type === 'tmpfs');
  }
  let mount = posix.resolve('/', path);
  while (mount !== '/' && !inMemory.has(mount)) mount = posix.dirname(mount);
  if (inMemory.get(mount) !== true) return;
  throw new Error(
    `${mount} is a tmpfs mount, which Docker cannot copy to or from; use "skein exec" with cat or tar`,
  );
}
