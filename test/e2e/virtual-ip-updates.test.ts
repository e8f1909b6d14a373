/** Requests to a virtual IP during rolling updates, on two hosts. Tasks have no drain time and are killed, so only confirmations protect requests. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { SYNC_TIMEOUT_MS } from '../../src/main/network/mesh/network-sync.ts';
import { DRAIN_LABEL } from '../../src/shared/model/networks/port-options.ts';
import type { Service, Task } from '../../src/shared/wire/gen/objects.ts';
import { TaskState, UpdateConfigUpdateOrder } from '../../src/shared/wire/gen/types.ts';
import { lastRelease } from '../chaos/real/lab/cache.ts';
import { whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { longTest } from '../support/long.ts';
import { containerOf, type Swarm } from '../support/swarm.ts';
import { until } from '../support/until.ts';
import { NODE_MOUNTS } from '../support/web.ts';

const TIMEOUT_MS = 120_000;
const { START_FIRST, STOP_FIRST } = UpdateConfigUpdateOrder;

const SERVER = {
  image: 'busybox:latest',
  command: ['sh', '-c', 'mkdir /w; echo ok >/w/index.html; exec httpd -f -h /w'],
  stopSignal: 'SIGKILL',
  healthcheck: {
    test: ['CMD-SHELL', 'wget -qO- http://127.0.0.1/'],
    interval: { seconds: 2 },
    retries: 30,
  },
};

/** Sends requests until /stop exists, and then writes the number of each outcome to /outcomes. */
const LOAD = `
  const fs = require('node:fs');
  const outcomes = {};
  let sent = 0;
  const timer = setInterval(() => {
    if (++sent > 20000 || fs.existsSync('/stop')) return clearInterval(timer);
    let outcome;
    const socket = require('node:net').connect(80, process.argv[1]);
    socket.setTimeout(5000, () => ((outcome ??= 'timeout'), socket.destroy()));
    socket.on('data', () => (outcome = 'ok')).on('error', ({ code }) => (outcome ??= code));
    socket.on('close', () => (outcomes[(outcome ??= 'empty')] = (outcomes[outcome] ?? 0) + 1));
    socket.write('GET / HTTP/1.0\\r\\n\\r\\n');
  }, 20);
  process.on('exit', () => fs.writeFileSync('/outcomes', JSON.stringify(outcomes)));
`;

async function startHost(lab: Lab, name: string) {
  const { engine, namespace } = await lab.startEngine(name);
  const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
  const worker = await lab.startWorkerIn(namespace.prefix, name, ...flags, '--publish-addr=none');
  await lab.swarm.readyNode(name, TIMEOUT_MS);
  return { engine, worker };
}

/** Starts hosts `a` and `b`, the service `web` on both, and on `a` a client that sends it requests. */
async function startCluster(lab: Lab, replicas: number, order: UpdateConfigUpdateOrder) {
  const { swarm } = lab;
  await lab.startManager();
  const [a] = await Promise.all([startHost(lab, 'a'), startHost(lab, 'b')]);
  const { network } = await swarm.control.CreateNetwork({
    spec: { annotations: { name: 'back' }, internal: true },
  });
  const networks = [{ target: network?.id ?? '' }];
  const web = await swarm.createService({
    annotations: { name: 'web', labels: { [DRAIN_LABEL]: '0s' } },
    task: { runtime: { case: 'container', value: SERVER }, networks },
    update: { parallelism: 2, monitor: { seconds: 1 }, order },
    mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
  });
  const [task] = await swarm.running(web, replicas, TIMEOUT_MS);
  const virtualIp = task?.endpoint?.virtualIps[0]?.addr.split('/')[0] ?? assert.fail();
  const command = ['sh', '-c', 'touch /outcomes; /node -e "$0" $1; sleep 600', LOAD, virtualIp];
  const value = { image: SERVER.image, command, stopSignal: 'SIGKILL', mounts: NODE_MOUNTS };
  const placement = { constraints: ['node.hostname==a'] };
  const client = await swarm.createService({
    annotations: { name: 'client' },
    task: { runtime: { case: 'container', value }, networks, placement },
    mode: { case: 'replicated', value: { replicas: 1n } },
  });
  const [clientTask = assert.fail()] = await swarm.running(client, 1, TIMEOUT_MS);

  const assertNoRequestLost = async (t: TestContext): Promise<void> => {
    await a.engine.inside(containerOf(clientTask), 'touch', '/stop');
    const outcomes = await until('the last request ends', TIMEOUT_MS, async () => {
      return (await a.engine.inside(containerOf(clientTask), 'cat', '/outcomes')) || undefined;
    });
    t.diagnostic(outcomes);
    assert.match(outcomes, /^\{"ok":\d{3,}\}$/);
  };
  return { web, worker: a.worker, assertNoRequestLost };
}

/**
 * A worker of version 0.8 waits only five seconds for a node whose network feed is not open. A host's first container
 * on a new network waits for that feed.
 */
async function awaitNetworkFeeds(swarm: Swarm, name: string): Promise<void> {
  const annotations = { name };
  const { network } = await swarm.control.CreateNetwork({ spec: { annotations, internal: true } });
  const probe = await swarm.createService({
    annotations,
    task: {
      runtime: { case: 'container', value: SERVER },
      networks: [{ target: network?.id ?? '' }],
    },
    mode: { case: 'global', value: {} },
  });
  await swarm.running(probe, 2, TIMEOUT_MS);
}

const isRunning = ({ status }: Task): boolean => status.state === TaskState.RUNNING;

/** Replaces all tasks. `meanwhile` runs once the update is stored, and gets a function that lists the old tasks. */
async function update(
  swarm: Swarm,
  web: Service,
  meanwhile?: (oldTasks: () => Promise<readonly Task[]>) => Promise<void>,
): Promise<void> {
  const replicas = web.spec.mode?.case === 'replicated' ? Number(web.spec.mode.value.replicas) : 0;
  // The leader also writes the service, when it completes the previous update.
  const forceUpdate = await until('the update is stored', TIMEOUT_MS, async () => {
    const { service = assert.fail() } = await swarm.control.GetService({ serviceId: web.id });
    const task = { ...service.spec.task, forceUpdate: service.spec.task.forceUpdate + 1 };
    await swarm.control.UpdateService({
      serviceId: web.id,
      serviceVersion: service.meta.version,
      spec: { ...service.spec, task },
    });
    return task.forceUpdate;
  });
  const isOld = (task: Task): boolean => task.spec.forceUpdate < forceUpdate;
  await meanwhile?.(async () => (await swarm.tasks(web)).filter(isOld));
  await until('all new tasks run, and no old one', TIMEOUT_MS, async () => {
    const running = (await swarm.tasks(web)).filter(isRunning);
    return running.length === replicas && !running.some(isOld);
  });
}

const skip = whyNoEngine() ?? false;

test(
  '[JRN12] [JRN15] an update loses no request of a host whose worker restarts slowly',
  { skip },
  async (t) => {
    using lab = new Lab();
    const { web, worker, assertNoRequestLost } = await startCluster(lab, 2, START_FIRST);
    await worker.stop();
    // Otherwise the leader would send its tables to the worker's traffic process.
    worker.freeze();
    await update(lab.swarm, web, async (oldTasks) => {
      await until('the old tasks are told to stop', TIMEOUT_MS, async () =>
        (await oldTasks()).every(({ desiredState }) => desiredState > TaskState.RUNNING),
      );
      await sleep(SYNC_TIMEOUT_MS + 2000);
      assert.deepEqual((await oldTasks()).map(isRunning), [true, true]);
      worker.thaw();
      worker.start();
    });
    await assertNoRequestLost(t);
  },
);

for (const old of [undefined, 'worker', 'manager'] as const) {
  const mixed = old === undefined ? '' : `, with each ${old} on the last release`;
  const title = `[JRN9] [JRN11] [JRN12] updates lose no request before and after an election and a reconnection${mixed}`;
  longTest(title, { skip }, async (t) => {
    using lab = new Lab(old && { [old]: await lastRelease() });
    const { web, worker, assertNoRequestLost } = await startCluster(lab, 4, STOP_FIRST);

    await update(lab.swarm, web);
    await lab.endManager('SIGKILL');
    await lab.startManager();
    if (old === 'worker') await awaitNetworkFeeds(lab.swarm, 'elected');
    await update(lab.swarm, web);
    await worker.stop();
    worker.start();
    if (old === 'worker') await awaitNetworkFeeds(lab.swarm, 'reconnected');
    await update(lab.swarm, web);
    await assertNoRequestLost(t);
  });
}
