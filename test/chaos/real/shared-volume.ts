/** Scales a service that shares a volume with another. Its stack lasts for one step, so that other steps stay as they are. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Container } from './checks/convergence.ts';
import type { Cluster } from './cluster.ts';
import type { Operation } from './step.ts';

const containersOf = async (cluster: Cluster, stack: string): Promise<Container[]> =>
  (await cluster.containers()).filter(({ service }) => service.startsWith(`${stack}_`));

/** Each of the stack's containers sees the files of all of them, and those in `written`, to which they are added. */
async function assertSameData(
  cluster: Cluster,
  stack: string,
  written: Set<string>,
): Promise<void> {
  const containers = await containersOf(cluster, stack);
  for (const { id } of containers) written.add(id);
  for (const { id, host, service } of containers) {
    const files = await cluster.host(host).shell(`docker exec ${id} ls /data`);
    const missing = [...written].filter((name) => !files.includes(name));
    assert.deepEqual(missing, [], `${service} on ${host} lacks the files of ${missing.join(', ')}`);
  }
}

export const SCALE_SHARED: Operation = {
  changes: ['files'],
  prepares: true,
  async run({ step, cluster, host }) {
    const stack = cluster.uniqueName('files');
    const written = new Set<string>();
    const sameData = (): Promise<void> => assertSameData(cluster, stack, written);
    step.afterwards(async () => {
      // This must hold even if a command has failed.
      await step.expect('all replicas see the same data', sameData);
      const hasRun = written.size > 0;
      step.require(await step.attempt(host, ['stack', 'rm', stack]), !hasRun);
      if (hasRun && (await cluster.converges(`${stack} is not removed`)))
        await step.command(host, 'volume', 'rm', '--yes', `${stack}_data`);
    });
    const file = join(cluster.options.work, 'files.yaml');
    await step.command(host, 'stack', 'deploy', '--resolve-image=never', '-c', file, stack);
    await step.claim('both services see the same data', sameData);
    step.beginFault();
    await step.command(host, 'service', 'scale', '--yes', `${stack}_web=3`);
    await step.claim('three replicas run on the same data', async () => {
      assert.equal((await cluster.containers(`${stack}_web`)).length, 3);
      await sameData();
    });
  },
};
