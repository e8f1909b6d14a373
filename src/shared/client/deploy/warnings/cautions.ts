/** Warnings about services that would be more exposed, or more powerful, than their author may expect. */
import { mountsSocket, SOCKET_LABEL } from '../../../model/tasks/docker-socket.ts';
import { isWildcard, portOptionsOf } from '../../../model/networks/port-options.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { ClientError } from '../../errors.ts';
import type { Cluster } from '../../cluster.ts';
import { PortMesh } from '../../diagnosis/published-ports.ts';
import { portText } from '../../../spec/syntax/ports.ts';

/**
 * Warns about ports with an address, which Docker Engines publish on all addresses.
 *
 * @throws ClientError if only Docker Engines would serve them
 */
export async function openPorts(
  clients: Pick<Cluster, 'control' | 'routes'>,
  specs: readonly ServiceSpec[],
): Promise<readonly string[]> {
  const bound = specs.flatMap(({ annotations, endpoint }) =>
    (endpoint?.ports ?? []).flatMap((port) => {
      const { address } = portOptionsOf(annotations.labels, port);
      return isWildcard(address) ? [] : [`${annotations.name} (${portText(port, address)})`];
    }),
  );
  if (bound.length === 0) return [];
  const { engines } = await PortMesh.of(clients);
  if (engines === 'none') return [];
  const text =
    'Docker Engine nodes ignore the host address and publish these ports on all addresses: ' +
    bound.join(', ');
  if (engines === 'some') return [`${text}; restrict access with a firewall on those nodes`];
  throw new ClientError(
    'refused',
    `${text}; remove the address and restrict access with a firewall, or add a Skein worker`,
  );
}

const ON_MANAGER = /^node\.role\s*==\s*manager$/;

const OFF_MANAGERS = /^node\.role\s*(?:==\s*worker|!=\s*manager)$/;

/** One line for each service that may get full access to the cluster through the socket without having chosen it. */
export const socketNotes = (specs: readonly ServiceSpec[]): readonly string[] =>
  specs.flatMap(({ task, annotations: { name, labels } }) => {
    const has = (constraint: RegExp): boolean =>
      task.placement?.constraints.some((text) => constraint.test(text.trim())) === true;
    if (!mountsSocket(task) || SOCKET_LABEL in labels || has(OFF_MANAGERS)) return [];
    return has(ON_MANAGER)
      ? `service ${name} mounts the Docker socket of a manager, which lets it control ` +
          `the cluster; if it only reads, add ${SOCKET_LABEL}=read-only to deploy.labels`
      : `service ${name} mounts the Docker socket, which on a manager lets it control ` +
          'the cluster; to prevent that, add the constraint node.role == worker';
  });
