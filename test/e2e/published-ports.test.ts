/**
 * Published ports under load, on real processes: whoever asks loses nothing while all tasks are replaced,
 * and when a task is killed only what it had in hand.
 */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Task } from '../../src/shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../src/shared/wire/gen/specs.ts';
import { TaskState, UpdateConfigUpdateOrder as Order } from '../../src/shared/wire/gen/types.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import { Cluster, freePort, TIMEOUT_MS } from '../support/cluster.ts';
import { longTest, RUNS_LONG } from '../support/long.ts';
import { isAlive } from '../support/run.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { Asker, answers, lossText, WEB_PROGRAM } from '../support/web.ts';

/** What the second worker publishes on: this machine has a port once for each address. */
const OTHER_ADDRESS = '127.0.0.2';
/** Requests in a second, at each address. */
const RATE = RUNS_LONG ? 100 : 30;

describe('published ports', () => {
  const undo = new Undo();
  let cluster: Cluster;
  before(async () => {
    cluster = await Cluster.start({ undo });
    if (RUNS_LONG) await cluster.addWorker('one', 'process');
    await cluster.addWorker('two', 'process', '--publish-addr', OTHER_ADDRESS);
  });
  after(() => undo[Symbol.dispose]());

  const specOf = (who: string, port: number, order: Order): Init<ServiceSpec> => {
    const task = cluster.program('node', '-e', WEB_PROGRAM);
    const { runtime } = task;
    assert.ok(runtime?.case === 'container');
    const env = [...(runtime.value?.env ?? []), `WHO=${who}`];
    return {
      // On a busy machine, a replacement can take longer than the default hold.
      annotations: { labels: { [`com.skein.port.${port}/tcp`]: 'hold=90s' } },
      task: {
        ...task,
        runtime: {
          case: 'container',
          value: { ...runtime.value, env, stopGracePeriod: { seconds: 5 } },
        },
        restart: { condition: 2, delay: { nanos: 1e6 } },
      },
      endpoint: { ports: [{ targetPort: 80, publishedPort: port }] },
      update: { parallelism: 1, order, monitor: { nanos: 1e6 } },
    };
  };

  /** Replaces every task; resolves when the new ones run. */
  async function replaceAll(serviceId: string, spec: Init<ServiceSpec>): Promise<readonly Task[]> {
    const { service } = await cluster.control.GetService({ serviceId });
    assert.ok(service !== undefined);
    const serviceVersion = service.meta.version;
    const { annotations, mode } = service.spec;
    const next = { ...spec, annotations, mode };
    await cluster.control.UpdateService({ serviceId, serviceVersion, spec: next });
    return cluster.until('all tasks are replaced', async () => {
      const now = (await cluster.control.GetService({ serviceId })).service;
      const tasks = await cluster.tasks(serviceId);
      const wanted = tasks.filter(({ desiredState }) => desiredState <= TaskState.RUNNING);
      const isNew = ({ specVersion }: Task): boolean =>
        specVersion?.index === now?.specVersion?.index;
      const replicas = annotations.name.endsWith('4') ? 4 : 1;
      const run = wanted.filter((task) => isNew(task) && task.status.state === TaskState.RUNNING);
      return run.length === replicas && wanted.length === replicas ? run : undefined;
    });
  }

  for (const replicas of RUNS_LONG ? [1, 4] : [1]) {
    for (const [word, order] of [
      ['stop-first', Order.STOP_FIRST],
      // In CI, bytes.test.ts has a start-first update.
      ...(RUNS_LONG ? [['start-first', Order.START_FIRST] as const] : []),
    ] as const) {
      test(`nothing is lost while ${replicas} of ${replicas} tasks are replaced ${word}`, async () => {
        const port = await freePort();
        const name = `${word}-${replicas}`;
        const id = await cluster.createService(name, replicas, specOf('old', port, order));
        await cluster.settles(id, replicas);
        const urls = ['127.0.0.1', OTHER_ADDRESS].map((host) => `http://${host}:${port}/`);
        for (const url of urls) assert.equal(await answers(url, TIMEOUT_MS), 'old');
        await using one = new Asker(urls[0] ?? '', RATE);
        await using two = new Asker(urls[1] ?? '', RATE);
        await until('the old tasks answer', TIMEOUT_MS, () =>
          [one, two].every((asker) => asker.answers.has('old')),
        );
        await replaceAll(id, specOf('new', port, order));
        for (const asker of [one, two]) {
          const seen = asker.answers.get('new') ?? 0;
          await until(
            'the new tasks answer',
            TIMEOUT_MS,
            () => (asker.answers.get('new') ?? 0) > seen + 20,
          );
          await asker.stop();
          assert.equal(lossText(asker.lost), '', `of ${asker.asked}`);
          assert.ok((asker.answers.get('old') ?? 0) > 0, 'it was asked before, too');
        }
        await cluster.control.RemoveService({ serviceId: id });
      });
    }
  }

  longTest('a task that is killed takes only those requests with it that were in it', async () => {
    const port = await freePort();
    const id = await cluster.createService('killed', 4, specOf('it', port, Order.STOP_FIRST));
    const [task] = await cluster.settles(id, 4);
    const url = `http://127.0.0.1:${port}/`;
    await answers(url, TIMEOUT_MS);
    const pid = cluster.programs().get(task?.id ?? '') ?? assert.fail('the task has a process');
    await using asker = new Asker(url);
    await until('it is asked', TIMEOUT_MS, () => asker.asked > 200);
    process.kill(pid, 'SIGKILL');
    await until('the process is gone', TIMEOUT_MS, () => !isAlive(pid));
    const goneMs = performance.now();
    const then = asker.asked;
    await until('it is asked on', TIMEOUT_MS, () => asker.asked > then + 400);
    await asker.stop();
    assert.equal(lossText(asker.lost, goneMs), '', 'who came later went elsewhere');
    await cluster.control.RemoveService({ serviceId: id });
  });
});
