/** The test reports for the nodes. Its clock jumps, so limits pass at once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../test/support/until.ts';
import { withCluster } from '../cli/connection.ts';
import { FakeTerminal } from '../cli/testing/control-socket.ts';
import { run, socket, useCluster } from './testing/typed.ts';
import { isStopped } from '../../shared/model/stopped.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { readCompose, withFiles } from '../../shared/stack/testing/compose.ts';
import { Task } from '../../shared/wire/gen/objects.ts';
import { TaskState } from '../../shared/wire/gen/types.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import { removeStack } from '../../shared/client/deploy/remove.ts';
import { deployStack } from '../../shared/client/deploy/testing/deploy.ts';

useCluster();

const stackOf = (services: string) => readCompose([`services: { ${services} }`], withFiles({}));
const OTHER = 'other: { image: a }';
const FILE = stackOf(`${OTHER}, db: { image: a }, api: { image: a, depends_on: [db] },
  web: { image: a, depends_on: [api] }`);
const STACK = FILE.owner.value;

/** Gives these services a running task, by default on the node that is up. */
async function deploy(keys: readonly string[], nodeId = 'node1'): Promise<void> {
  await withCluster(socket.path, (cluster) => deployStack(cluster, FILE));
  await socket.store.update((tx) => {
    for (const key of keys) {
      const { id: serviceId, spec } = tx.services.byName(`${STACK}_${key}`) ?? assert.fail();
      const state = { desiredState: TaskState.SHUTDOWN, status: { state: TaskState.RUNNING } };
      const serviceAnnotations = spec.annotations;
      tx.tasks.create(
        Task.create({ id: key, slot: 1, serviceId, nodeId, serviceAnnotations, ...state }),
      );
    }
  });
}

const end = (key: string) =>
  socket.store.update((tx) => tx.tasks.patch(key, { state: TaskState.SHUTDOWN }));

/** The services that are neither removed nor stopped. */
const left = (): string[] =>
  ['api', 'db', 'other', 'web'].filter((key) => {
    const service = socket.store.view((view) => view.services.byName(`${STACK}_${key}`));
    return service !== undefined && !isStopped(service.spec);
  });

const waitsFor = (key: string, output: () => string) =>
  until(`the wait for ${key}`, 30_000, () =>
    output().includes(`Waiting for tasks to stop: ${STACK}_${key}.1 on node m1\n`),
  );

/** Each sleep takes 20 seconds on this clock. */
function hurried(cluster: Cluster): Cluster {
  let nowMs = 0;
  const sleep = async (_ms: number, signal?: AbortSignal): Promise<void> => {
    nowMs += 20_000;
    await cluster.clock.sleep(1, signal);
  };
  return { ...cluster, clock: { nowMs: () => nowMs, sleep } };
}

test('[MNG140] stack rm stops dependents first, shows what it waits for, and ends with the last task', async () => {
  await deploy(['web', 'db']);
  const terminal = new FakeTerminal();
  const removal = run('stack:rm', [STACK], terminal);
  await waitsFor('web', () => terminal.stderr);
  assert.deepEqual(left(), ['api', 'db']);
  await end('web');
  await waitsFor('db', () => terminal.stderr);
  assert.deepEqual([left(), terminal.stdout], [[], '']);
  await end('db');
  assert.equal((await removal).stdout, `${STACK}\n`);
});

test('[MNG140] service stop keeps the order through a service that stays', async () => {
  await deploy(['web']);
  const terminal = new FakeTerminal();
  const stop = run('service:stop', ['--detach', `${STACK}_db`, `${STACK}_web`], terminal);
  await waitsFor('web', () => terminal.stderr);
  assert.deepEqual(left(), ['api', 'db', 'other']);
  await end('web');
  await stop;
  assert.deepEqual(left(), ['api', 'other']);
});

test('[MNG141] at its timeout, service stop stops the remaining services and fails', async () => {
  await deploy(['web']);
  await assert.rejects(
    run('service:stop', ['--timeout=100ms', `${STACK}_db`, `${STACK}_web`]),
    /_web did not stop in time/,
  );
  assert.deepEqual(left(), ['api', 'other']);
});

test('[MNG140] pruning removes a service after its pruned dependents have ended', async () => {
  await deploy(['web', 'db']);
  const pruning = withCluster(socket.path, (cluster) => {
    const control: Cluster['control'] = {
      ...cluster.control,
      // Called when a task is found that has not ended.
      async ListNodes(request) {
        if (left().join() === 'api,db,other') await end('web');
        return cluster.control.ListNodes(request);
      },
    };
    return deployStack({ ...cluster, control }, stackOf(OTHER));
  });
  await pruning;
  assert.equal(
    socket.store.view((view) => view.tasks.get('web')?.state),
    TaskState.SHUTDOWN,
  );
  assert.deepEqual(left(), ['other']);
});

test('[MNG186] at its timeout, a deploy prunes the remaining services at once', async () => {
  await deploy(['web']);
  const terminal = new FakeTerminal({ input: `services: { ${OTHER} }` });
  const flags = ['--detach', '--prune', '--yes', '--timeout=100ms', '--resolve-image=never'];
  await run('stack:deploy', [...flags, '-c', '-', STACK], terminal);
  assert.deepEqual(left(), ['other']);
  assert.doesNotMatch(terminal.stderr, /Waiting for tasks/);
});

test('[MNG142] a repeated removal still waits for a removed dependent, also across a leader change', async () => {
  await deploy(['web']);
  await withCluster(socket.path, async (cluster) => {
    const interrupted = new AbortController();
    const onNote = (): void => interrupted.abort();
    await assert.rejects(removeStack(cluster, STACK, { signal: interrupted.signal, onNote }));
    let reads = 0;
    const control: Cluster['control'] = {
      ...cluster.control,
      async ListNodes(request) {
        assert.deepEqual(left(), ['api', 'db']);
        reads += 1;
        if (reads === 2) throw new RpcError(Code.UNAVAILABLE, 'no leader');
        if (reads === 3) await end('web');
        return cluster.control.ListNodes(request);
      },
    };
    await removeStack({ ...cluster, control }, STACK);
    assert.deepEqual([reads, left()], [3, []]);
  });
});

test('[MNG141] a task that never stops fails the removal, and does not keep the other services', async () => {
  await deploy(['web']);
  await withCluster(socket.path, async (cluster) => {
    const stuck = { code: 'timeout', message: /have not stopped: \w+_web\.1 on node m1/ };
    await assert.rejects(removeStack(hurried(cluster), STACK), stuck);
    assert.deepEqual(left(), []);
    await assert.rejects(removeStack(hurried(cluster), STACK), stuck);
  });
});

test('[MNG141] a task on a node that is down is named, and not waited for', async () => {
  await deploy(['web'], 'node2');
  const { stderr } = await run('stack:rm', [STACK]);
  assert.equal(
    stderr,
    `Note: these tasks stop when their nodes return: ${STACK}_web.1 on node w1\n`,
  );
  assert.deepEqual(left(), []);
});

test('[MNG141] a task on a node that is down is named even if the leader deletes it with its service', async () => {
  await deploy(['web'], 'node2');
  const notes: string[] = [];
  await withCluster(socket.path, async (cluster) => {
    const RemoveService: Cluster['control']['RemoveService'] = async (request) => {
      await socket.store.update((tx) => {
        if (tx.tasks.get('web') !== undefined) tx.tasks.remove('web');
      });
      return cluster.control.RemoveService(request);
    };
    const control = { ...cluster.control, RemoveService };
    await removeStack({ ...cluster, control }, STACK, { onNote: (text) => notes.push(text) });
  });
  assert.deepEqual(notes, [
    `Note: these tasks stop when their nodes return: ${STACK}_web.1 on node w1`,
  ]);
});
