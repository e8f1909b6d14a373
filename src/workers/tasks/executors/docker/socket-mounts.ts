/** Gives a container the socket of this node's manager in place of the engine's (SOCK1, SOCK4). */
import { dirname, join } from 'node:path';
import type Docker from 'dockerode';
import {
  isSocketMount,
  NO_MANAGER,
  propagatingMount,
  socketModeOf,
} from '../../../../shared/model/tasks/docker-socket.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { Mount, MountType } from '../../../../shared/wire/gen/types.ts';
import type { AskForSocket } from '../executor.ts';
import { FatalError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { tar } from '../../../../shared/host/docker/tar.ts';

/** Where a container gets the directory of a socket that its manager cannot mount. */
const LINKED_SOCKET = '/run/skein-docker/docker.sock';

/**
 * @param spec the task's container spec, expanded
 * @throws TemporaryError while the manager starts, FatalError if a read-only socket is not available
 */
export async function withManagerSocket(
  task: Task,
  spec: ContainerSpec,
  ask: AskForSocket | undefined,
): Promise<ContainerSpec> {
  const runtime = { case: 'container', value: spec } as const;
  const mode = socketModeOf({ ...task, spec: { ...task.spec, runtime } });
  if (mode === undefined || mode === 'engine') return spec;
  const offer = (await ask?.(mode)) ?? NO_MANAGER;
  if (offer.kind === 'later') throw new TemporaryError("waiting for this node's Docker API socket");
  if (offer.kind === 'none') {
    if (mode === 'cluster') return spec;
    throw new FatalError(`cannot mount the read-only Docker socket: ${offer.reason}`);
  }
  const { path } = offer;
  const replacing = (change: (mount: Mount) => Mount): ContainerSpec => ({
    ...spec,
    mounts: spec.mounts.map((mount) => (isSocketMount(mount) ? change(mount) : mount)),
  });
  if (offer.kind === 'mounted') return replacing((mount) => propagatingMount(mount, path));
  // No link can be added to a read-only root file system. This mount lasts until the manager restarts.
  if (spec.readOnly) return replacing((mount) => ({ ...mount, source: path }));
  const directory = Mount.create({
    type: MountType.BIND,
    source: dirname(path),
    target: dirname(LINKED_SOCKET),
    readonly: true,
  });
  return { ...spec, mounts: [...spec.mounts.filter((mount) => !isSocketMount(mount)), directory] };
}

/** The archive to extract into a container before its first start; undefined if it needs no links. */
export async function socketLinks(
  spec: ContainerSpec,
  { Mounts }: Pick<Docker.ContainerInspectInfo, 'Mounts'>,
): Promise<Buffer | undefined> {
  const paths = spec.mounts.filter(isSocketMount).map(({ target }) => join('.', target));
  if (paths.length === 0) return undefined;
  if (Mounts.every(({ Destination }) => Destination !== dirname(LINKED_SOCKET))) return undefined;
  return tar(paths.map((path) => ({ kind: 'link', path, target: LINKED_SOCKET, mode: 0o777 })));
}
