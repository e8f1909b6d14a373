/** Checks of the label that selects the Docker socket of a service's containers. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type Mount, MountType } from '../../wire/gen/types.ts';
import {
  cleanPath,
  isSocketMount,
  mountsOf,
  SOCKET_LABEL,
  SOCKET_MODES,
} from '../tasks/docker-socket.ts';
import { containerLabelsOf } from '../tasks/host-access.ts';
import { invalid, type Problems } from './problem.ts';

/** A Docker socket under another name, a directory above the usual one, or a template that may expand to either. */
const MAY_EXPOSE_SOCKET = /\/docker\.sock$|^\/(?:var|run|var\/run)?$|\{\{/;

/** Skein's own sockets at their default paths, and its state directory, which holds the cluster's keys. */
const MAY_EXPOSE_CLUSTER =
  /\/skein(?:-docker)?\.sock$|^\/var\/lib(?:$|\/skein(?:-sockets)?(?:\/|$))/;

const exposesControl = (mount: Mount): boolean =>
  mount.type === MountType.BIND &&
  !isSocketMount(mount) &&
  [MAY_EXPOSE_SOCKET, MAY_EXPOSE_CLUSTER].some((paths) => paths.test(cleanPath(mount.source)));

export function* socketProblems({ annotations, task }: ServiceSpec): Problems {
  if (SOCKET_LABEL in containerLabelsOf(task)) {
    yield invalid(
      ['task', 'runtime', 'container', 'labels'],
      `${SOCKET_LABEL} has no effect as a container label; set it on the service, with ` +
        'deploy.labels or --label',
    );
  }
  const value = annotations.labels[SOCKET_LABEL];
  if (value === undefined) return;
  if (SOCKET_MODES.every((mode) => mode !== value)) {
    yield invalid(
      ['annotations', 'labels'],
      `label ${SOCKET_LABEL}: ${JSON.stringify(value)} is not valid; use ${SOCKET_MODES.join(', ')}`,
    );
  }
  if (value !== 'read-only') return;
  for (const [index, mount] of mountsOf(task).entries()) {
    if (!exposesControl(mount)) continue;
    yield invalid(
      ['task', 'runtime', 'container', 'mounts', index],
      `cannot make the Docker socket read-only: the bind mount of ${JSON.stringify(mount.source)} ` +
        'may expose full control of the engine or the cluster; mount /var/run/docker.sock instead',
    );
  }
}
