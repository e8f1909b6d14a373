/**
 * Containers that find each other by name on a worker of Skein's: a client in one of them asks a service by
 * its name all the time, and loses nothing while the tasks behind it are replaced or killed.
 */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Service, Task } from '../../src/shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../src/shared/wire/gen/specs.ts';
import { TaskState, UpdateConfigUpdateOrder as Order } from '../../src/shared/wire/gen/types.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import type { Daemon } from '../support/daemon.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { containerOf } from '../support/swarm.ts';
import { until } from '../support/until.ts';
import {
  ASKER_PROGRAM,
  type AskerNews,
  lossText,
  NODE_MOUNTS,
  WEB_PROGRAM,
} from '../support/web.ts';

const TIMEOUT_MS = 90_000;

describe('names of containers', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;
  let engine: DockerEngine;
  let networkId: string;
  const workers: Daemon[] = [];

  before(async () => {
    lab = new Lab();
    const [{ engine: started, namespace }] = await Promise.all([
      lab.startEngine('one'),
      lab.startManager(),
    ]);
    engine = started;
    const socket = `--engine-addr=unix://${engine.socketPath}`;
    // Two workers share the engine and its bridges.
    for (const name of ['one', 'two']) {
      const flags = ['--executor=docker', socket, '--publish-addr=none'];
      workers.push(await lab.startWorkerIn(namespace.prefix, name, ...flags));
    }
    for (const name of ['one', 'two']) await lab.swarm.readyNode(name, TIMEOUT_MS);
    const { network } = await lab.swarm.control.CreateNetwork({
      spec: { annotations: { name: 'inner' } },
    });
    networkId = network?.id ?? '';
  });
  after(() => lab[Symbol.dispose]());

  const inNetwork = (
    name: string,
    replicas: number,
    container: object,
  ): Init<ServiceSpec> & { task: object } => ({
    annotations: { name },
    task: {
      runtime: {
        case: 'container',
        value: {
          image: 'busybox:latest',
          // Foreign names are nobody's affair here.
          dnsConfig: { nameservers: [lab.network.address] },
          ...container,
        },
      },
      networks: [{ target: networkId }],
      restart: { condition: 2, delay: { nanos: 1e6 } },
    },
    mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
  });

  const webSpec = (
    name: string,
    who: string,
    { replicas, order }: { replicas: number; order: Order },
  ): Init<ServiceSpec> => ({
    ...inNetwork(name, replicas, {
      command: ['/node', '-e', WEB_PROGRAM],
      env: [`WHO=${who}`],
      mounts: NODE_MOUNTS,
      stopGracePeriod: { seconds: 20 },
      healthcheck: {
        test: ['CMD', 'wget', '-qO', '/dev/null', 'http://127.0.0.1/'],
        // Each costs a process in the container.
        interval: { nanos: replicas === 1 ? 3e8 : 9e8 },
        timeout: { seconds: 10 },
        retries: 50,
      },
    }),
    update: { parallelism: 1, order, monitor: { nanos: 1e6 } },
  });

  /** A client of the service in a container of its own. */
  async function startAsker(name: string): Promise<{ service: Service; task: Task }> {
    const service = await lab.swarm.createService(
      inNetwork(`asks-${name}`, 1, {
        command: ['/node', '-e', ASKER_PROGRAM],
        env: [`URL=http://${name}/`],
        mounts: NODE_MOUNTS,
      }),
    );
    const [task] = await lab.swarm.running(service, 1, TIMEOUT_MS);
    return { service, task: task ?? assert.fail('it runs') };
  }

  /** A busy machine may take long to end the containers, which nobody waits for. */
  async function end(...services: readonly Service[]): Promise<void> {
    for (const { id } of services) await lab.swarm.control.RemoveService({ serviceId: id });
  }

  async function newsOf(task: Task): Promise<AskerNews> {
    const line = await engine.docker('logs', '--tail', '1', containerOf(task));
    const news: AskerNews = line === '' ? { answers: {}, lost: [] } : JSON.parse(line);
    return news;
  }

  for (const [replicas, word, order] of [
    [1, 'stop-first', Order.STOP_FIRST],
    [1, 'start-first', Order.START_FIRST],
    [4, 'stop-first', Order.STOP_FIRST],
  ] as const) {
    test(`nothing is lost while ${replicas} of ${replicas} containers are replaced ${word}`, async () => {
      const name = `web-${word}-${replicas}`;
      const service = await lab.swarm.createService(webSpec(name, 'old', { replicas, order }));
      const old = await lab.swarm.running(service, replicas, TIMEOUT_MS);
      const asker = await startAsker(name);
      await until('it is answered', TIMEOUT_MS, async () => {
        return ((await newsOf(asker.task)).answers['old'] ?? 0) > 50;
      });
      const serviceId = service.id;
      const { service: now } = await lab.swarm.control.GetService({ serviceId });
      await lab.swarm.control.UpdateService({
        serviceId,
        serviceVersion: now?.meta.version ?? {},
        spec: webSpec(name, 'new', { replicas, order }),
      });
      await until('all old containers have ended', 2 * TIMEOUT_MS, async () => {
        const tasks = await lab.swarm.tasks(service);
        const live = tasks.filter(({ status }) => status.state <= TaskState.RUNNING);
        return !live.some(({ id }) => old.some((task) => task.id === id));
      });
      await lab.swarm.running(service, replicas, TIMEOUT_MS);
      const then = (await newsOf(asker.task)).answers['new'] ?? 0;
      const news = await until('new containers answer', TIMEOUT_MS, async () => {
        const found = await newsOf(asker.task);
        return (found.answers['new'] ?? 0) > then + 200 && found;
      });
      assert.equal(lossText(news.lost), '', `of ${JSON.stringify(news.answers)}`);
      await end(service, asker.service);
    });
  }

  test('a container that is killed takes only those requests with it that were in it', async () => {
    const service = await lab.swarm.createService(
      webSpec('killed', 'it', { replicas: 4, order: Order.STOP_FIRST }),
    );
    const [task] = await lab.swarm.running(service, 4, TIMEOUT_MS);
    const asker = await startAsker('killed');
    const answered = async (): Promise<number> => (await newsOf(asker.task)).answers['it'] ?? 0;
    await until('it is answered', TIMEOUT_MS, async () => (await answered()) > 200);
    await engine.docker('kill', containerOf(task ?? assert.fail('it runs')));
    const goneMs = Date.now();
    const then = await answered();
    await until('it is answered on', TIMEOUT_MS, async () => (await answered()) > then + 600);
    const { lost } = await newsOf(asker.task);
    assert.equal(lossText(lost, goneMs), '');
    await end(service, asker.service);
  });

  test('workers that were killed answer for what still runs as soon as they are back', async () => {
    const command = ['sh', '-c', 'while :; do sleep 1; done'];
    const asked = await lab.swarm.createService(inNetwork('asked', 1, { command }));
    const asking = await lab.swarm.createService(inNetwork('asking', 1, { command }));
    const [there] = await lab.swarm.running(asked, 1, TIMEOUT_MS);
    const [here] = await lab.swarm.running(asking, 1, TIMEOUT_MS);
    const address = there?.networks[0]?.addresses[0]?.split('/')[0] ?? assert.fail('it has one');
    const container = containerOf(here ?? assert.fail('it runs'));
    const finds = async (): Promise<boolean> =>
      (await engine.try('exec', container, 'nslookup', 'tasks.asked')).stdout.includes(address);
    await until('the name is known', TIMEOUT_MS, finds);
    await Promise.all(workers.map((worker) => worker.kill()));
    assert.equal(await finds(), false, 'nobody is there to answer');
    for (const worker of workers) worker.start();
    await until('the name is known again', TIMEOUT_MS, finds);
    assert.equal(containerOf(await lab.swarm.onlyTask(asking)), container, 'it ran on');
    await end(asked, asking);
  });
});
