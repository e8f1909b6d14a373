/** Jobs that mount a service's volume. Each start is checked for the volume's newest data. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Options } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';
import { splitProblems } from './status.ts';

const STACK = { 'com.docker.stack.namespace': 'shop' };
const GROUP = { ...STACK, 'com.skein.data': 'shared', 'com.skein.data-group': 'a' };

async function withDb(serviceLabels: Record<string, string>) {
  const cluster = await MovingCluster.withDb({ serviceLabels });
  const runJob = async (options: Options = {}): Promise<string[]> => {
    await cluster.deploy('job', { isJob: true, serviceLabels, ...options });
    await cluster.pass(40);
    return cluster.where('job');
  };
  return { cluster, runJob, home: cluster.home().engine.id };
}

test("[VOL1] [DATA3] a job runs on its volume's node, although other nodes are idle", async () => {
  for (const [labels, options] of [
    [STACK, { replicas: 1 }],
    [STACK, { replicas: 3, readonly: true }],
    [GROUP, { replicas: 3 }],
  ] as const) {
    const { runJob, home } = await withDb(labels);
    assert.deepEqual(
      await runJob(options),
      Array.from({ length: options.replicas }, () => home),
    );
  }
});

test("[VOL4] a job waits while its volume's node is down, and says why", async () => {
  const { cluster, runJob, home } = await withDb(STACK);
  cluster.home().kill(true);
  await cluster.pass(40);
  assert.deepEqual(await runJob(), []);
  assert.match(
    cluster.errorOf('job'),
    new RegExp(`^waiting for volume data, which is on node ${home} .*down`),
  );
  cluster.home().revive();
  await cluster.until('the job runs there', () => cluster.where('job').join() === home);
});

test("[DATA5] a group's volume moves to a job whose constraints exclude its node", async () => {
  const { cluster, runJob, home } = await withDb(GROUP);
  const where = await runJob({ constraints: [`node.id!=${home}`] });
  await cluster.settle();
  assert.notDeepEqual(where, [home]);
  assert.deepEqual([where, cluster.records().length], [cluster.where(), 1]);
});

test("[VOL7] a job that runs elsewhere leaves the service's volume alone, and what it writes there is listed", async () => {
  for (const isExcluded of [true, false]) {
    const { cluster, runJob, home } = await withDb(STACK);
    const record = cluster.record();
    cluster.onStart = () => undefined;
    const where = await runJob(
      isExcluded ? { constraints: [`node.id!=${home}`] } : { replicas: 3 },
    );
    const { home: place, epoch, mode } = cluster.record();
    assert.deepEqual(
      [place, epoch, mode, cluster.where()],
      [record.home, record.epoch, record.mode, [home]],
    );
    if (isExcluded)
      assert.deepEqual(
        cluster
          .records()
          .flatMap((each) => each.home?.nodeId ?? [])
          .toSorted(),
        [home, ...where].toSorted(),
      );
    else
      assert.deepEqual(
        (await splitProblems(cluster)).map(({ code }) => code),
        ['data-split'],
      );
  }
});
