/** Warnings about services that would be more exposed, or more powerful, than their author may expect. */
import { mountsSocket, SOCKET_LABEL } from '../../../model/tasks/docker-socket.ts';
import { hasPortAddress } from '../../../model/networks/port-options.ts';
import { isEngineNode } from '../../../model/nodes/engines.ts';
import {
  constraintSubject,
  matchesConstraints,
  parseConstraints,
} from '../../../model/placement/constraints.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { TaskState } from '../../../wire/gen/types.ts';
import { ClientError } from '../../errors.ts';
import type { Control } from '../../cluster.ts';
import { nodeNames } from '../../diagnosis/diagnosis.ts';

/**
 * Docker Engines publish a port on all addresses, so the scheduler gives them no task whose port has one (PL86).
 *
 * @throws ClientError if such a service runs on an engine already, or would wait for one (MNG173)
 */
export async function refuseEnginePorts(
  control: Control,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const bound = specs.filter(({ annotations }) => hasPortAddress(annotations.labels));
  if (bound.length === 0) return;
  const { nodes } = await control.ListNodes({});
  const nodeIds = nodes.filter(isEngineNode).map(({ id }) => id);
  if (nodeIds.length === 0) return;
  const { tasks } = await control.ListTasks({
    filters: { nodeIds, desiredStates: [TaskState.RUNNING] },
  });
  for (const { annotations, mode, task } of bound) {
    const parsed = parseConstraints(task.placement?.constraints ?? []);
    const eligible = nodes.filter(
      (node) => parsed.ok && matchesConstraints(parsed.constraints, constraintSubject(node)),
    );
    const needsAll =
      mode?.case === 'global' || mode?.case === 'globalJob' || eligible.every(isEngineNode);
    const own = tasks.filter((each) => each.serviceAnnotations.name === annotations.name);
    const engines = eligible
      .filter(isEngineNode)
      .filter(({ id }) => needsAll || own.some(({ nodeId }) => nodeId === id));
    if (engines.length === 0) continue;
    const fix = nodes.every(isEngineNode)
      ? 'add a Skein worker'
      : 'constrain the service to Skein workers';
    throw new ClientError(
      'refused',
      `cannot publish a port of service ${annotations.name} on one address: Docker Engine nodes (${nodeNames(engines)}) would open it on all; ` +
        `${fix}, or remove the address if the port may be public`,
    );
  }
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
