/** What a takeover does to the services of a swarm. */
import { parseConstraints } from '../../../../shared/model/placement/constraints.ts';
import {
  isSocketPath,
  labelledSocketMode,
  SOCKET_LABEL,
} from '../../../../shared/model/tasks/docker-socket.ts';

export type ServiceFacts = {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly constraints: readonly string[];
  readonly mounts: readonly { readonly type: string; readonly source: string }[];
  /** Whether it has running tasks, all of them on engines that are managers. */
  readonly runsOnlyOnManagers: boolean;
};

/** The socket under any name, or a directory that contains it. */
const SOCKET = /\/docker\.sock$|^(?:\/var)?\/run\/?$/;

const bindSources = ({ mounts }: ServiceFacts): readonly string[] =>
  mounts.filter(({ type }) => type === 'bind').map(({ source }) => source);

const getsSkeinSocket = (service: ServiceFacts): boolean =>
  bindSources(service).some(isSocketPath) && labelledSocketMode(service.labels) !== 'engine';

/** It mounts the socket in a way that Skein cannot redirect. A service labelled `engine` has opted out. */
const keepsEngineSocket = (service: ServiceFacts): boolean =>
  !bindSources(service).some(isSocketPath) &&
  bindSources(service).some((source) => SOCKET.test(source)) &&
  labelledSocketMode(service.labels) !== 'engine';

function needsManager({ constraints }: Pick<ServiceFacts, 'constraints'>): boolean {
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
export const isKeptOnManagers = (
  service: Pick<ServiceFacts, 'constraints' | 'runsOnlyOnManagers'>,
): boolean => service.runsOnlyOnManagers || needsManager(service);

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
    (service) => keepsEngineSocket(service) && isKeptOnManagers(service),
    (names) =>
      `services mount the Docker socket of a manager by a path that Skein cannot redirect: ${names}. ` +
      'They keep running, but the socket then answers "This node is not a swarm manager" for services, ' +
      'tasks and nodes. Mount /var/run/docker.sock instead, or add the service label ' +
      `${SOCKET_LABEL}=engine if they only need local containers`,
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
    getsSkeinSocket,
    (names) =>
      `Services mount the Docker socket: ${names}. Those with tasks on the host of a Skein manager are ` +
      "restarted, one at a time, to get Skein's socket. Start a Skein manager on every host that manages now.",
  ),
  ...finding(
    services,
    (service) => keepsEngineSocket(service) && !isKeptOnManagers(service),
    (names) =>
      `Warning: services mount the Docker socket by a path that Skein cannot redirect: ${names}. After the ` +
      'takeover it still serves local containers, but no engine lists services, tasks or nodes.',
  ),
  ...finding(
    services,
    needsManager,
    (names) =>
      `Services constrained to managers keep running on the engines that manage now: ${names}.`,
  ),
];
