/** A worker whose Docker Engine stops while its container keeps running (live-restore). */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { NodeStatusState, TaskState } from '../../src/shared/wire/gen/types.ts';
import { Cluster } from '../support/cluster.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Undo } from '../support/undo.ts';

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
