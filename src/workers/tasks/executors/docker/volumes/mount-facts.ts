/** What only the node knows about a task's mounts: its anonymous volumes, and what its bind sources are (BIND2). */
import { readFile, realpath, stat } from 'node:fs/promises';
import { isOnNetwork } from '../../../../../shared/host/host-paths.ts';
import { boundDirectoryOf, isWithin } from '../../../../../shared/model/data/data.ts';
import { cleanPath } from '../../../../../shared/model/tasks/docker-socket.ts';
import {
  MOUNT_REPORT_LIMITS,
  type MountFacts,
} from '../../../../../shared/model/data/node-data.ts';
import type { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import type { ContainerMount } from '../../../../../shared/host/docker/written-volumes.ts';
import { isAnonymous } from './anonymous-volumes.ts';

/** Undefined if this process cannot see the source, as when its engine runs in a virtual machine. */
export async function kindOfSource(
  source: string,
  table: string,
): Promise<'local' | 'portable' | undefined> {
  // Before any call that would hang while the file server is down.
  if (isOnNetwork(source, table)) return 'portable';
  try {
    const path = await realpath(source);
    return isOnNetwork(path, table) || !(await stat(path)).isDirectory() ? 'portable' : 'local';
  } catch (error) {
    if (error instanceof Error && 'code' in error) return undefined;
    throw error;
  }
}

/** The paths by which a bind source's data is known. A socket, a device or a file in /etc has none. */
export async function dataPathsOf(source: string): Promise<readonly string[]> {
  if (isOnNetwork(source, await readFile('/proc/self/mounts', 'utf8'))) return [source];
  try {
    const found = await stat(source);
    const isData = found.isDirectory() || (found.isFile() && !isWithin(source, '/etc'));
    return isData ? [...new Set([source, await realpath(source)])] : [];
  } catch (error) {
    // The engine may see a path that this process does not.
    if (error instanceof Error && 'code' in error) return [source];
    throw error;
  }
}

const targetsOf = (mounts: readonly ContainerMount[]): string[] =>
  mounts
    .map(({ Destination }) => Destination)
    .filter(({ length }) => length <= MOUNT_REPORT_LIMITS.pathLength)
    .slice(0, MOUNT_REPORT_LIMITS.targets);

/** Undefined for a container without anonymous volumes and writable bind mounts. */
export async function mountFactsOf(
  spec: ContainerSpec,
  mounts: readonly ContainerMount[],
): Promise<Omit<MountFacts, 'lostVolumes' | 'keptFiles'> | undefined> {
  const anonymous = mounts.filter((mount) => mount.RW && isAnonymous(mount, spec));
  const binds = mounts.flatMap((mount) => {
    const asked = spec.mounts.find(({ target }) => cleanPath(target) === mount.Destination);
    const Source = mount.Type === 'bind' ? mount.Source : asked && boundDirectoryOf(asked);
    return mount.RW && Source !== undefined ? { ...mount, Source } : [];
  });
  if (anonymous.length + binds.length === 0) return undefined;
  const table = binds.length === 0 ? '' : await readFile('/proc/self/mounts', 'utf8');
  const kinds = await Promise.all(binds.map(({ Source }) => kindOfSource(Source, table)));
  return {
    localTargets: targetsOf(binds.filter((_, index) => kinds[index] === 'local')),
    portableTargets: targetsOf(binds.filter((_, index) => kinds[index] === 'portable')),
    anonymousTargets: targetsOf(anonymous),
  };
}
