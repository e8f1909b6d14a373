/** Takes a whole stack out of the cluster. */
import { ofStack } from '../../stack/labels.ts';
import type { RemoveStackDataResponse } from '../../wire/gen/volumes.ts';
import type { Cluster } from '../cluster.ts';
import { tasksHaveToEnd } from './apply/waits.ts';
import { ClientError } from '../errors.ts';
import { endingOf, liveTasks, removeInOrder, tasksText } from '../ordered-stop.ts';
import { resuming } from './apply/resume.ts';
import { Code, unless } from '../../rpc/errors.ts';
import { type LockOptions, type StackLock, withStackLock } from './apply/lock.ts';
import { listReleases } from '../releases.ts';
import { type CheckOptions, type Warn, warnOf } from '../service-writes.ts';

/**
 * Removes a stack and its releases, whether it came from `skein stack deploy`, `skein up` or Docker.
 * Dependents stop first. Resolves when the tasks have ended, except on nodes that are down.
 *
 * @throws ClientError `not-found` when nothing belongs to the stack; `timeout` if a task does not stop
 */
export const removeStack = (
  cluster: Cluster,
  name: string,
  { onWarnings, ...options }: LockOptions & CheckOptions = {},
): Promise<void> =>
  withStackLock(cluster, { ...options, stack: name, action: 'removal' }, async (lock) => {
    if (await removeLocked(cluster, lock, { warn: onWarnings, deletesVolumes: false })) return;
    throw new ClientError(
      'not-found',
      `stack ${name} not found; list stacks with "skein stack ls"`,
    );
  });

/** The volumes that `removeStackWithData` would delete. It is refused to those who may not do that. */
export async function planDataRemoval(
  cluster: Cluster,
  stack: string,
): Promise<RemoveStackDataResponse> {
  const ask = () =>
    unless(Code.UNIMPLEMENTED, cluster.volumes.RemoveStackData({ stack, dryRun: true }));
  const plan = await resuming(cluster, ask, { isFirstCall: true });
  if (plan !== undefined) return plan;
  throw new ClientError(
    'refused',
    `cannot remove the volumes of stack ${stack}: the leader is a Docker Engine. Run "skein takeover", or omit --volumes and use "skein volume rm"`,
  );
}

/**
 * Also deletes these volumes, and the stack's built images and records. The rest may be gone already.
 *
 * @param confirmed with `all`, also the volumes of a deploy that still holds the lock
 */
export const removeStackWithData = (
  cluster: Cluster,
  stack: string,
  confirmed: readonly string[] | 'all',
  { onWarnings, ...options }: LockOptions & CheckOptions,
): Promise<RemoveStackDataResponse & { readonly wasFound: boolean }> =>
  withStackLock(cluster, { ...options, stack, action: 'removal' }, async (lock) => {
    const wasFound = await removeLocked(cluster, lock, { warn: onWarnings, deletesVolumes: true });
    const volumes =
      confirmed === 'all' ? (await planDataRemoval(cluster, stack)).volumes : confirmed;
    const response = await resuming(
      cluster,
      () => cluster.volumes.RemoveStackData({ stack, volumes }, { signal: lock.signal }),
      lock,
    );
    return { ...response, wasFound };
  });

/** Resolves with false if nothing belongs to the stack. */
async function removeLocked(
  cluster: Cluster,
  lock: StackLock,
  { warn, deletesVolumes }: { readonly warn: Warn | undefined; readonly deletesVolumes: boolean },
): Promise<boolean> {
  const { control, releases } = cluster;
  const { stack: name, lockId } = lock;
  const list = async () => ({
    services: ofStack(name, (await control.ListServices({})).services),
    secrets: ofStack(name, (await control.ListSecrets({})).secrets),
    configs: ofStack(name, (await control.ListConfigs({})).configs),
    networks: ofStack(name, (await control.ListNetworks({})).networks),
    releases: await listReleases(cluster, name),
    tasks: await liveTasks(cluster, { stack: name, services: [] }),
  });
  const first = await resuming(cluster, list, lock);
  if (Object.values(first).every(({ length }) => length === 0)) return false;
  const serviceIds = first.services.map(({ id }) => id);
  const actions = serviceIds.map((service) => ({ service, verb: 'remove', deletesVolumes }));
  await resuming(cluster, () => warnOf(cluster, { actions }, warn), lock);
  const remove = async (isRetry: boolean) => {
    if (isRetry) await lock.confirm();
    const { services, secrets, configs, networks } = isRetry ? await list() : first;
    const unstopped = await removeInOrder(cluster, { ...lock, services, awaitsAll: true });
    if (lockId !== undefined)
      await unless(Code.UNIMPLEMENTED, releases.RemoveReleases({ stack: name, lockId }));
    await tasksHaveToEnd(cluster, serviceIds);
    for (const { id } of secrets) await control.RemoveSecret({ secretId: id });
    for (const { id } of configs) await control.RemoveConfig({ configId: id });
    for (const { id } of networks) await control.RemoveNetwork({ networkId: id });
    return unstopped;
  };
  // The leader deletes a dead node's tasks with their service, so they are read before.
  const before = await resuming(cluster, () => endingOf(cluster, first.tasks), lock);
  const lost = before.filter(({ isDown }) => isDown).map(({ title }) => title);
  const { stuck, onDownNodes: later } = await resuming(cluster, remove, lock);
  const onDownNodes = [...new Set([...lost, ...later])];
  if (onDownNodes.length > 0)
    lock.onNote?.(`Note: these tasks stop when their nodes return: ${tasksText(onDownNodes)}`);
  if (stuck.length === 0) return true;
  throw new ClientError(
    'timeout',
    `cannot finish removing stack ${name}: these tasks have not stopped: ${tasksText(stuck)}. Check Docker on their nodes, and run the command again`,
  );
}
