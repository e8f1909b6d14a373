/**
 * Published ports in front of containers: the worker and its Docker Engine share a network namespace, as
 * they share a machine, and the client asks from outside.
 */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Service } from '../../src/shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../src/shared/wire/gen/specs.ts';
import { TaskState, UpdateConfigUpdateOrder as Order } from '../../src/shared/wire/gen/types.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { containerOf } from '../support/swarm.ts';
import { until } from '../support/until.ts';
import { Asker, answers, lossText, NODE_MOUNTS, WEB_PROGRAM } from '../support/web.ts';

const TIMEOUT_MS = 90_000;

const specOf = (port: number, who: string, replicas: number, order: Order): Init<ServiceSpec> => ({
  // A busy machine may need long to start a container.
  annotations: { name: `web-${port}`, labels: { [`com.skein.port.${port}/tcp`]: 'hold=90s' } },
  task: {
    runtime: {
      case: 'container',
      value: {
        image: 'busybox:latest',
        command: ['/node', '-e', WEB_PROGRAM],
        mounts: NODE_MOUNTS,
        env: [`WHO=${who}`],
        stopGracePeriod: { seconds: 20 },
      },
    },
    restart: { condition: 2, delay: { nanos: 1e6 } },
  },
  mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
  endpoint: { ports: [{ targetPort: 80, publishedPort: port }] },
  update: { parallelism: 1, order, monitor: { nanos: 1e6 } },
});

describe('published ports of containers', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;
  let engine: DockerEngine;
  let address: string;
  before(async () => {
    lab = new Lab();
    const [{ engine: started, namespace }] = await Promise.all([
      lab.startEngine('one'),
      lab.startManager(),
    ]);
    engine = started;
    address = namespace.address;
    const socket = `--engine-addr=unix://${engine.socketPath}`;
    await lab.startWorkerIn(namespace.prefix, 'one', '--executor=docker', socket);
    await lab.swarm.readyNode('one', TIMEOUT_MS);
  });
  after(() => lab[Symbol.dispose]());

  async function update({ id }: Service, spec: Init<ServiceSpec>): Promise<void> {
    const { service } = await lab.swarm.control.GetService({ serviceId: id });
    assert.ok(service !== undefined);
    const serviceVersion = service.meta.version;
    await lab.swarm.control.UpdateService({ serviceId: id, serviceVersion, spec });
  }

  for (const [word, order] of [
    ['stop-first', Order.STOP_FIRST],
    ['start-first', Order.START_FIRST],
  ] as const) {
    test(`[DOC12] nothing is lost while the only container is replaced ${word}`, async () => {
      const port = 8080 + 10 * order;
      const service = await lab.swarm.createService(specOf(port, 'old', 1, order));
      await lab.swarm.running(service, 1, TIMEOUT_MS);
      const url = `http://${address}:${port}/`;
      assert.equal(await answers(url, TIMEOUT_MS), 'old');
      await using asker = new Asker(url, 200);
      await update(service, specOf(port, 'new', 1, order));
      let old = -1;
      await until('only new containers answer', 2 * TIMEOUT_MS, async () => {
        const last = old;
        old = asker.answers.get('old') ?? 0;
        const tasks = await lab.swarm.tasks(service);
        const left = tasks.filter(({ desiredState }) => desiredState <= TaskState.RUNNING);
        return (asker.answers.get('new') ?? 0) > 50 && last === old && left.length === 1;
      });
      await asker.stop();
      assert.equal(lossText(asker.lost), '', `of ${asker.asked}`);
      await lab.swarm.control.RemoveService({ serviceId: service.id });
    });
  }

  test('[DOC12] a container that is killed takes only those requests with it that were in it', async () => {
    const port = 8100;
    const service = await lab.swarm.createService(specOf(port, 'it', 4, Order.STOP_FIRST));
    const [task] = await lab.swarm.running(service, 4, TIMEOUT_MS);
    const url = `http://${address}:${port}/`;
    await answers(url, TIMEOUT_MS);
    await using asker = new Asker(url, 200);
    await until('it is asked', TIMEOUT_MS, () => asker.asked > 200);
    await engine.docker('kill', containerOf(task ?? assert.fail('it runs')));
    const goneMs = performance.now();
    const then = asker.asked;
    await until('it is asked on', TIMEOUT_MS, () => asker.asked > then + 600);
    await asker.stop();
    assert.equal(lossText(asker.lost, goneMs), '');
    await lab.swarm.control.RemoveService({ serviceId: service.id });
  });
});
