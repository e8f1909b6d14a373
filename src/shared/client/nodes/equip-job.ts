/** The global jobs that install companions. A task of one starts the companion's container, and exits. */
import { installArguments } from '../../model/nodes/companion.ts';
import { SOCKET_LABEL } from '../../model/tasks/docker-socket.ts';
import { isEngineNode } from '../../model/nodes/engines.ts';
import { HOST_ACCESS_LABEL } from '../../model/tasks/host-access.ts';
import type { Companion } from '../../wire/gen/companions.ts';
import type { Node } from '../../wire/gen/objects.ts';
import { ServiceSpec } from '../../wire/gen/specs.ts';
import { MountType, RestartPolicyRestartCondition } from '../../wire/gen/types.ts';
import { LABELS } from '../../model/labels/table.ts';

/** The job of all engines. That of one node has the node's ID appended. */
export const EQUIP_JOB = 'skein-equip';
/** Marks these jobs, so that no other service of that name is replaced. */
export const EQUIP_LABEL = LABELS.equip.key;

export type Equipment = {
  /** An image of Skein whose entrypoint is `skein`. */
  readonly image: string;
  /** The path of the engine's socket on the hosts. */
  readonly engineSocket: string;
  /** As in the `X-Registry-Auth` header of Docker's API. */
  readonly registryAuth?: string | undefined;
};

function jobSpec(name: string, equipment: Equipment, constraints: readonly string[]): ServiceSpec {
  const { image, engineSocket: socket, registryAuth } = equipment;
  const labels = {
    [EQUIP_LABEL]: 'true',
    [SOCKET_LABEL]: 'engine',
    [LABELS.runtime.key]: 'docker',
  };
  const container = {
    image,
    args: installArguments(image, socket),
    mounts: [{ type: MountType.BIND, source: socket, target: socket }],
    ...(registryAuth !== undefined && { pullOptions: { registryAuth } }),
  };
  return ServiceSpec.create({
    annotations: { name, labels },
    mode: { case: 'globalJob', value: {} },
    task: {
      runtime: { case: 'container', value: container },
      placement: { constraints },
      restart: {
        condition: RestartPolicyRestartCondition.ON_FAILURE,
        delay: { seconds: 30 },
        maxAttempts: 3,
      },
    },
  });
}

export const nodeJob = (equipment: Equipment, nodeId: string): ServiceSpec =>
  jobSpec(`${EQUIP_JOB}-${nodeId}`, equipment, [`node.id==${nodeId}`]);

/**
 * No constraint selects engines, so Skein's own nodes are excluded: by an engine label, or else by their ID. So are
 * engines whose companion was started by hand.
 */
export function clusterJob(
  equipment: Equipment,
  nodes: readonly Node[],
  companions: ReadonlyMap<string, Companion>,
): ServiceSpec {
  const excluded = nodes.filter((node) => {
    if (isEngineNode(node)) return companions.get(node.id)?.removable === false;
    const { description } = node;
    return description !== undefined && description.engine?.labels[HOST_ACCESS_LABEL] !== 'true';
  });
  return jobSpec(EQUIP_JOB, equipment, [
    'node.platform.os==linux',
    `engine.labels.${HOST_ACCESS_LABEL}!=true`,
    ...excluded.map(({ id }) => `node.id!=${id}`),
  ]);
}
