/** A worker whose Docker Engine stops or hangs while its containers keep running. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { NodeStatusState, TaskState } from '../../src/shared/wire/gen/types.ts';
import { Cluster } from '../support/cluster.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { longTest } from '../support/long.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const { READY, UNKNOWN, DOWN } = NodeStatusState;

test('[EXC1] [EXC4] a worker reports an engine outage, waits for the engine, and recovers', async (t) => {
  const why = whyNoEngine();
  if (why !== undefined) return t.skip(why);
  using undo = new Undo();
  const cluster = await Cluster.start({ undo });
  const directory = join(cluster.directory, 'engine');
  mkdirSync(directory);
  const flags = ['--bridge=none', '--iptables=false', '--ip6tables=false', '--live-restore'];
  const engine = await DockerEngine.start({ directory, undo, flags, prefix: ['unshare', '--net'] });
  const worker = await cluster.addWorker('one', 'auto', `--engine-addr=${engine.socketPath}`);
  // Only a command that runs on the host finds this directory.
  const ranOnHost = join(directory, 'ran');
  const command = ['sh', '-c', `touch ${ranOnHost}; exec sleep 10000`];
  const container = { image: 'busybox:latest', command, stopSignal: 'SIGKILL' };
  const serviceId = await cluster.createService('app', 1, {
    task: { runtime: { case: 'container', value: container } },
  });
  const [{ id: taskId } = assert.fail()] = await cluster.settles(serviceId, 1);
  const task = async () => (await cluster.control.GetTask({ taskId })).task ?? assert.fail();
  const containerId = await engine.docker('ps', '--quiet');

  // A short outage changes nothing but the status.
  await engine.stop();
  assert.match((await cluster.nodeIs('one', UNKNOWN)).status.message, /^Docker Engine is down: /);
  const { statuses } = await cluster.control.ListServiceStatuses({ services: [serviceId] });
  assert.equal(statuses[0]?.runningTasks, 0);
  await cluster.until('the task shows the error', async () => (await task()).status.err !== '');
  await engine.restart();
  await cluster.nodeIs('one', READY);
  await cluster.until('the error is cleared', async () => (await task()).status.err === '');
  assert.equal((await task()).desiredState, TaskState.RUNNING);
  assert.equal(await engine.docker('ps', '--quiet'), containerId);

  // The worker crashes, its task is replaced, and it starts again before its engine.
  await cluster.addWorker('two', 'simulated');
  await engine.stop();
  await worker.kill();
  await cluster.until(
    'it is replaced',
    async () => (await task()).desiredState > TaskState.RUNNING,
  );
  worker.start();
  const waiting = await cluster.until('the worker reports the outage', async () => {
    const node = await cluster.nodeIs('one', DOWN);
    return node.status.message.startsWith('Docker Engine is down: ') && node;
  });
  assert.match(waiting.description?.engine?.engineVersion ?? '', /^\d+\./);
  assert.equal((await task()).status.state, TaskState.RUNNING, 'its container may still run');

  await engine.restart();
  await cluster.nodeIs('one', READY);
  await cluster.until('it is stopped', async () => (await task()).status.state > TaskState.RUNNING);
  assert.equal(await engine.docker('ps', '--quiet'), '');
  assert.equal(existsSync(ranOnHost), false);
});

const LIMIT_MS = 120_000;

longTest(
  '[LIVE13] jobs and migrations run once, whether they end during an outage of Docker or after it',
  { skip: whyNoEngine() },
  async () => {
    using lab = new Lab();
    await lab.startManager();
    const addHost = async (name: string) => {
      const { engine, namespace } = await lab.startEngine(`engine-${name}`);
      const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
      await lab.startWorkerIn(namespace.prefix, name, ...flags);
      await lab.swarm.readyNode(name, LIMIT_MS);
      return engine;
    };
    const engine = await addHost('a');
    const shared = lab.folder('shared');
    const logOf = (name: string): string =>
      existsSync(join(shared, name)) ? readFileSync(join(shared, name), 'utf8') : '';
    const working = (name: string, signal: string) => ({
      image: 'busybox:latest',
      command: `sh -c 'echo start >>/s/${name}; until [ -e /s/${signal} ]; do sleep 1; done; echo end >>/s/${name}'`,
      volumes: [`${shared}:/s`],
    });
    const jobs = {
      early: { ...working('early', 'during'), deploy: { mode: 'replicated-job' } },
      late: { ...working('late', 'after'), deploy: { mode: 'replicated-job' } },
    };
    const migrated = {
      migrate: working('migrate', 'during'),
      app: {
        image: 'busybox:latest',
        command: 'sleep 9999',
        stop_signal: 'KILL',
        depends_on: { migrate: { condition: 'service_completed_successfully' } },
      },
    };
    const names = ['early', 'late', 'migrate'];
    // Two stacks, because a deploy starts nothing else before its migration has completed.
    const deploys = Object.entries({ jobs, migrated }).map(([stack, services]) => {
      const path = join(lab.folder(stack), 'compose.yaml');
      writeFileSync(path, JSON.stringify({ services }));
      return lab.skein('stack', 'deploy', '--yes', '-c', path, stack);
    });
    await until('the work begins', LIMIT_MS, () => names.every((name) => logOf(name) !== ''));
    await addHost('b');

    const { control } = lab.swarm;
    process.kill(engine.pid, 'SIGSTOP');
    try {
      writeFileSync(join(shared, 'during'), '');
      await until('the node is down', LIMIT_MS, async () =>
        (await control.ListNodes({})).nodes.some(({ status }) => status.state === DOWN),
      );
      // A task that is not replaced causes no event to wait for.
      await setTimeout(5000);
    } finally {
      process.kill(engine.pid, 'SIGCONT');
    }
    await lab.swarm.readyNode('a', LIMIT_MS);
    writeFileSync(join(shared, 'after'), '');
    for (const { code, stderr } of await Promise.all(deploys)) assert.equal(code, 0, stderr);
    assert.deepEqual(
      names.map(logOf),
      names.map(() => 'start\nend\n'),
    );
  },
);
