/** Warnings about services that would be more exposed, or more powerful, than their author may expect. */
import { mountsSocket, SOCKET_LABEL } from '../../model/docker-socket.ts';
import { portOptionsOf } from '../../model/port-options.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { ClientError } from '../errors.ts';
import type { Cluster } from '../cluster.ts';
import { PortMesh } from '../published-ports.ts';
import { portText } from '../../spec/syntax/ports.ts';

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
      return address === '' ? [] : [`${annotations.name} (${portText(port, address)})`];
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

/** One line for each service that gets full access to the cluster through the socket without having chosen it. */
export const socketNotes = (specs: readonly ServiceSpec[]): readonly string[] =>
  specs
    .filter(
      ({ task, annotations }) =>
        mountsSocket(task) &&
        !(SOCKET_LABEL in annotations.labels) &&
        task.placement?.constraints.some((text) => ON_MANAGER.test(text.trim())) === true,
    )
    .map(
      ({ annotations }) =>
        `service ${annotations.name} mounts the Docker socket of a manager, which lets it control ` +
        `the cluster; if it only reads, add ${SOCKET_LABEL}=read-only to deploy.labels`,
    );
