/**
 * Everyday changes of services and nodes, which the role operator may make. Each function takes an ID and resolves
 * when the change is stored; `followRollout` waits for the tasks.
 *
 * While a Docker Engine leads, they make the same change with `UpdateService` or `UpdateNode`.
 */
import { deepEqual } from '../kit/deep-equal.ts';
import { Code, hasCode, unless } from '../rpc/errors.ts';
import { specAfterRestart, specAfterScale, specAfterStart } from '../rpc/operator-changes.ts';
import { found } from '../rpc/refusals.ts';
import type { PlannedAction } from '../wire/gen/consequences.ts';
import type { NodeActionResponse, ServiceActionResponse } from '../wire/gen/operator.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../wire/gen/specs.ts';
import type { Init } from '../wire/runtime.ts';
import type { Cluster } from './cluster.ts';
import { checkChange } from './consequences/check.ts';
import { ClientError } from './errors.ts';
import { requireFeature } from './features.ts';
import { type CheckOptions, checkRollback, reviewBy, unchecked, warnOf } from './service-writes.ts';

const UINT32_MAX = 2 ** 32 - 1;

async function checkAction(
  cluster: Cluster,
  action: Init<PlannedAction>,
  options: CheckOptions,
): Promise<void> {
  if (options.acceptsDangers === true && options.onWarnings === undefined) return;
  await reviewBy(options)(await checkChange(cluster, { actions: [action] }));
}

/** More than 0 replicas also start a stopped service. For a job, sets its number of completions. */
export async function scaleService(
  cluster: Cluster,
  serviceId: string,
  replicas: number,
  options: CheckOptions = {},
): Promise<ServiceActionResponse> {
  if (!Number.isInteger(replicas) || replicas < 0 || replicas > UINT32_MAX) {
    throw new ClientError(
      'refused',
      `cannot scale the service: ${replicas} is not a replica count`,
    );
  }
  await checkAction(cluster, { service: serviceId, verb: 'scale', replicas }, options);
  return await orElse(cluster.operator.ScaleService({ serviceId, replicas }), () =>
    updateService(cluster, serviceId, (spec) => specAfterScale(spec, replicas)),
  );
}

const checked =
  (verb: string, act: (cluster: Cluster, serviceId: string) => Promise<ServiceActionResponse>) =>
  async (
    cluster: Cluster,
    serviceId: string,
    options: CheckOptions = {},
  ): Promise<ServiceActionResponse> => {
    await checkAction(cluster, { service: serviceId, verb }, options);
    return await act(cluster, serviceId);
  };

/** Replaces every task in a rolling update. Starts a stopped service, and runs a job again. */
export const restartService = checked('restart', (cluster, serviceId) =>
  orElse(cluster.operator.RestartService({ serviceId }), () =>
    updateService(cluster, serviceId, specAfterRestart),
  ),
);

/** Refused under a Docker Engine as leader, which would make the stop the service's rollback target. */
export const stopService = checked('stop', async (cluster, serviceId) => {
  try {
    return await cluster.operator.StopService({ serviceId });
  } catch (error) {
    if (hasCode(error, Code.UNIMPLEMENTED)) await requireFeature(cluster, 'service-stop');
    throw error;
  }
});

export const startService = checked('start', (cluster, serviceId) =>
  orElse(cluster.operator.StartService({ serviceId }), () =>
    updateService(cluster, serviceId, specAfterStart),
  ),
);

/** Refused for a job that a service of its stack awaits. */
export async function rollbackService(
  cluster: Cluster,
  serviceId: string,
  options: CheckOptions = {},
): Promise<ServiceActionResponse> {
  await checkRollback(cluster, serviceId, reviewBy(options));
  return await orElse(cluster.operator.RollbackService({ serviceId }), () =>
    updateService(cluster, serviceId, (spec) => spec, true),
  );
}

/** It warns and does not refuse. */
export async function drainNode(
  cluster: Cluster,
  nodeId: string,
  { onWarnings }: Pick<CheckOptions, 'onWarnings'> = {},
): Promise<NodeActionResponse> {
  await warnOf(cluster, { drain: { nodeId } }, onWarnings);
  return await orElse(cluster.operator.DrainNode({ nodeId }), () =>
    updateNode(cluster, nodeId, NodeSpecAvailability.DRAIN),
  );
}

export const pauseNode = (cluster: Cluster, nodeId: string): Promise<NodeActionResponse> =>
  orElse(cluster.operator.PauseNode({ nodeId }), () =>
    updateNode(cluster, nodeId, NodeSpecAvailability.PAUSE),
  );

export const activateNode = (cluster: Cluster, nodeId: string): Promise<NodeActionResponse> =>
  orElse(cluster.operator.ActivateNode({ nodeId }), () =>
    updateNode(cluster, nodeId, NodeSpecAvailability.ACTIVE),
  );

const orElse = async <T>(call: Promise<T>, fallback: () => Promise<T>): Promise<T> =>
  (await unless(Code.UNIMPLEMENTED, call)) ?? (await fallback());

async function updateService(
  cluster: Cluster,
  serviceId: string,
  change: (spec: ServiceSpec) => ServiceSpec,
  rollback = false,
): Promise<ServiceActionResponse> {
  const stored = found(
    (await cluster.control.GetService({ serviceId })).service,
    'service',
    serviceId,
  );
  const spec = change(stored.spec);
  if (!rollback && deepEqual(spec, stored.spec)) return { service: stored, changed: false };
  return { service: await unchecked.update(cluster, stored, { spec, rollback }), changed: true };
}

async function updateNode(
  { control }: Cluster,
  nodeId: string,
  availability: NodeSpecAvailability,
): Promise<NodeActionResponse> {
  const stored = found((await control.GetNode({ nodeId })).node, 'node', nodeId);
  if (stored.spec.availability === availability) return { node: stored, changed: false };
  const spec = { ...stored.spec, availability };
  const { node } = await control.UpdateNode({ nodeId, nodeVersion: stored.meta.version, spec });
  return { node: found(node, 'node', nodeId), changed: true };
}
