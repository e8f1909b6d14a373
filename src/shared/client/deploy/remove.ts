/** Takes a whole stack out of the cluster. */
import { ofStack } from '../../stack/labels.ts';
import type { Cluster } from '../cluster.ts';
import { tasksHaveToEnd } from './apply/waits.ts';
import { ClientError } from '../errors.ts';
import { resuming } from './apply/resume.ts';
import { Code, unless } from '../../rpc/errors.ts';
import { type LockOptions, type StackLock, withStackLock } from './apply/lock.ts';
import { listReleases } from './releases.ts';
import { type CheckOptions, type Warn, warnOf } from '../service-writes.ts';

/**
 * Removes a stack and its releases, whether it came from `skein stack deploy`, `skein up` or Docker.
 *
 * @throws ClientError when nothing belongs to the stack
 */
export const removeStack = (
  cluster: Cluster,
  name: string,
  { onWarnings, ...options }: LockOptions & CheckOptions = {},
): Promise<void> =>
  withStackLock(cluster, { ...options, stack: name, action: 'removal' }, (lock) =>
    removeLocked(cluster, lock, onWarnings),
  );

async function removeLocked(cluster: Cluster, lock: StackLock, warn?: Warn): Promise<void> {
  const { control, releases } = cluster;
  const { stack: name, lockId } = lock;
  const list = async () => ({
    services: ofStack(name, (await control.ListServices({})).services),
    secrets: ofStack(name, (await control.ListSecrets({})).secrets),
    configs: ofStack(name, (await control.ListConfigs({})).configs),
    networks: ofStack(name, (await control.ListNetworks({})).networks),
    releases: await listReleases(cluster, name),
  });
  const first = await resuming(cluster, list, lock);
  if (Object.values(first).every(({ length }) => length === 0)) {
    throw new ClientError(
      'not-found',
      `stack ${name} not found; list stacks with "skein stack ls"`,
    );
  }
  const serviceIds = first.services.map(({ id }) => id);
  const actions = serviceIds.map((service) => ({ service, verb: 'remove' }));
  await resuming(cluster, () => warnOf(cluster, { actions }, warn), lock);
  const remove = async (isRetry: boolean): Promise<void> => {
    if (isRetry) await lock.confirm();
    const { services, secrets, configs, networks } = isRetry ? await list() : first;
    // The leader removes the service of a one-off command by itself.
    for (const { id } of services)
      await unless(Code.NOT_FOUND, control.RemoveService({ serviceId: id }));
    if (lockId !== undefined)
      await unless(Code.UNIMPLEMENTED, releases.RemoveReleases({ stack: name, lockId }));
    await tasksHaveToEnd(cluster, serviceIds);
    for (const { id } of secrets) await control.RemoveSecret({ secretId: id });
    for (const { id } of configs) await control.RemoveConfig({ configId: id });
    for (const { id } of networks) await control.RemoveNetwork({ networkId: id });
  };
  await resuming(cluster, remove, lock);
}
