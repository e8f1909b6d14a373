/** What a takeover does to the services of a swarm. */
import { parseConstraints } from '../../../../shared/model/constraints.ts';

export type ServiceFacts = {
  readonly name: string;
  readonly constraints: readonly string[];
  readonly mounts: readonly { readonly type: string; readonly source: string }[];
  /** Whether it has running tasks, all of them on engines that are managers. */
  readonly runsOnlyOnManagers: boolean;
};

/** The socket, or a directory that contains it. */
const SOCKET = /\/docker\.sock$|^(?:\/var)?\/run\/?$/;

const mountsSocket = ({ mounts }: ServiceFacts): boolean =>
  mounts.some(({ type, source }) => type === 'bind' && SOCKET.test(source));

function needsManager({ constraints }: ServiceFacts): boolean {
  const parsed = parseConstraints(constraints);
  return (
    parsed.ok &&
    parsed.constraints.some(
      ({ key, operator, value }) =>
        key.toLowerCase() === 'node.role' &&
        value.toLowerCase() === (operator === '==' ? 'manager' : 'worker'),
    )
  );
}

/** A service that is kept on managers and mounts their socket very probably uses the swarm API. */
const usesManagerSocket = (service: ServiceFacts): boolean =>
  mountsSocket(service) && (service.runsOnlyOnManagers || needsManager(service));

/** One line that names the matching services, or none. */
function finding(
  services: readonly ServiceFacts[],
  matches: (service: ServiceFacts) => boolean,
  text: (names: string) => string,
): readonly string[] {
  const names = services.filter(matches).map(({ name }) => name);
  return names.length === 0 ? [] : [text(names.toSorted().join(', '))];
}

/** Services that the takeover would break. */
export const serviceObstacles = (services: readonly ServiceFacts[]): readonly string[] => [
  ...finding(
    services,
    usesManagerSocket,
    (names) =>
      `services mount the Docker socket of a manager: ${names}. They keep running, but the socket then ` +
      'answers "This node is not a swarm manager" for services, tasks and nodes: Traefik loses its routes ' +
      'and Portainer its cluster. Configure them without the swarm API first. Services that only need ' +
      'local containers are not affected',
  ),
  ...finding(
    services,
    ({ mounts }) => mounts.some(({ type }) => type === 'cluster'),
    (names) =>
      `services use CSI volumes, which Skein does not support: ${names}. Their containers keep running, ` +
      'but every new task is rejected, so they stay down after a crash, an update or a drain. Move ' +
      'their data to other volumes first',
  ),
];

/** What the operator should know about the other services. */
export const serviceNotes = (services: readonly ServiceFacts[]): readonly string[] => [
  ...finding(
    services,
    (service) => mountsSocket(service) && !usesManagerSocket(service),
    (names) =>
      `Warning: services mount the Docker socket: ${names}. After the takeover it still serves local ` +
      'containers, but no engine lists services, tasks or nodes.',
  ),
  ...finding(
    services,
    needsManager,
    (names) =>
      `Services constrained to managers keep running on the engines that manage now: ${names}.`,
  ),
];
