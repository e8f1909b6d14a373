import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isValidWindow, USAGE, usageWindow } from '../../../../shared/model/monitoring/usage.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { linked } from '../../../cluster/link/testing/linked.ts';
import { type Handlers, implement } from '../../../cluster/rpc/service.ts';
import { open } from '../../../cluster/store/testing/store-kit.ts';
import { ClusterUsage } from './service.ts';
import { SharedAnswers } from './shared-answers.ts';

const NOW_MS = 20_000 * USAGE.dayMs + 5000;
const DISK = { kind: 'state', path: '/state', totalBytes: 10, freeBytes: 4 };

const sample = (taskId: string, cpus: number) => ({
  taskId,
  used: { cpus, memoryBytes: 100 },
  cpuSeconds: 1,
});

/** Services web (stack shop) and db (stack blog), with a task `SERVICE-NODE` on each given node. */
async function cluster(
  placed: { web: readonly string[]; db?: readonly string[] },
  nodes: Record<string, Partial<Handlers<'NodeUsage'>>>,
) {
  const { store } = open();
  await store.update((tx) => {
    for (const id of new Set([...Object.values(placed).flat(), ...Object.keys(nodes)])) {
      const state = id === 'down' ? NodeStatusState.DOWN : NodeStatusState.READY;
      const description = { hostname: id, resources: { nanoCpus: 4e9, memoryBytes: 8000 } };
      tx.nodes.create(Node.create({ id, description, status: { state } }));
    }
    for (const [name, nodeIds] of Object.entries(placed)) {
      const labels = { 'com.docker.stack.namespace': name === 'web' ? 'shop' : 'blog' };
      tx.services.create(Service.create({ id: name, spec: { annotations: { name, labels } } }));
      const resources = { reservations: { nanoCpus: 1e8 }, limits: { memoryBytes: 500 } };
      for (const [index, nodeId] of nodeIds.entries()) {
        const state = TaskState.RUNNING;
        const task = { serviceId: name, nodeId, slot: index + 1, spec: { resources } };
        const states = { desiredState: state, status: { state } };
        tx.tasks.create(Task.create({ id: `${name}-${nodeId}`, ...task, ...states }));
      }
    }
  });
  const bench = await linked({ node: (id) => store.view((view) => view.nodes.get(id)) });
  for (const [id, handlers] of Object.entries(nodes)) {
    await bench.add(id, [implement('NodeUsage', handlers)]);
  }
  const options = { store, links: bench.links, nowMs: () => NOW_MS, hasLostAccess: () => false };
  return { usage: new ClusterUsage(options), [Symbol.asyncDispose]: bench[Symbol.asyncDispose] };
}

test('[USG1] [USG2] figures are added up, and nodes without valid ones are named', async () => {
  await using bench = await cluster(
    { web: ['a', 'down', 'fails', 'lies', 'silent', 'unlinked'], db: ['silent'] },
    {
      a: {
        GetNodeUsage: () => ({
          host: { cpus: 2, memoryBytes: 3000 },
          tasks: [sample('web-a', 0.5), sample('web-silent', 9), sample('unknown', 9)],
          disks: [DISK],
        }),
      },
      down: { GetNodeUsage: () => assert.fail('a node that is down was asked') },
      fails: { GetNodeUsage: () => Promise.reject(new RpcError(Code.ABORTED, 'x'.repeat(2000))) },
      lies: {
        GetNodeUsage: () => ({
          host: undefined,
          tasks: [sample('web-lies', Number.NaN)],
          disks: [],
        }),
      },
      silent: { GetNodeUsage: () => new Promise(() => {}) },
    },
  );
  const usage = await bench.usage.current({ withTasks: true, withNodes: true });
  const [db, web] = usage.services;
  assert.deepEqual([db?.used, db?.runningTasks, db?.measuredTasks], [undefined, 1, 0]);
  assert.partialDeepStrictEqual(web, {
    runningTasks: 6,
    measuredTasks: 1,
    used: { cpus: 0.5, memoryBytes: 100 },
    reserved: { cpus: 0.6, memoryBytes: 0 },
    limit: { cpus: 0, memoryBytes: 3000 },
  });
  assert.deepEqual(
    usage.tasks.filter(({ used }) => used).map(({ slotName }) => slotName),
    ['web.1'],
  );
  assert.partialDeepStrictEqual(usage.nodes, [
    { name: 'a', used: { cpus: 2 }, reserved: { cpus: 0.1 }, total: { cpus: 4 }, disks: [DISK] },
    { name: 'silent', used: undefined, reserved: { cpus: 0.2 }, runningTasks: 2 },
  ]);
  assert.deepEqual(
    usage.notes.map(({ text }) => text.split(';')[0]),
    [
      'node down is down',
      'node fails failed: '.padEnd(500, 'x'),
      'node lies failed: it sent invalid usage figures',
      'node silent did not answer in time',
      'node unlinked is not connected to this manager',
    ],
  );
});

test('[USG3] [USG5] only the nodes of the selected tasks are asked, once', async () => {
  const asked: string[] = [];
  const node = (id: string, disk = DISK) => ({
    GetNodeUsage: () => ({
      host: undefined,
      tasks: [sample(`web-${id}`, asked.push(id))],
      disks: [],
    }),
    GetNodeDisks: () => ({
      disks: [disk],
      lowDisks: [],
      nowMs: 0,
      clockStepMs: 0,
      logLoss: undefined,
      oomKills: [],
      connectionTable: undefined,
      watchdogKillMs: 0,
    }),
  });
  const nodes = { a: node('a'), b: node('b', { ...DISK, freeBytes: 11 }) };
  await using bench = await cluster({ web: ['a'], db: ['b'] }, nodes);
  const { usage } = bench;
  const request = { stack: 'shop', serviceIds: ['web', 'db'], withTasks: true };
  const [shop, again] = await Promise.all([usage.current(request), usage.current(request)]);
  assert.deepEqual([asked, again], [['a'], shop]);
  assert.deepEqual([shop.services.length, shop.tasks.length, shop.nodes.length], [1, 1, 0]);
  assert.equal(shop.tasks[0]?.used?.cpus, 1);
  await assert.rejects(usage.current({ stack: 'shop', withNodes: true }), /belong to no stack/);
  const { answers, silent } = await usage.hosts(Date.now);
  assert.deepEqual(
    [Array.from(answers, ([id, { disks }]) => [id, disks]), [...silent.keys()]],
    [[['a', [DISK]]], ['b']],
  );
});

test('[USG3] a shared answer expires 5 seconds after it has arrived', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const shared = new SharedAnswers<string>(USAGE.sharedMs);
  const get = (...keys: string[]) => shared.get(keys, (missing) => Promise.resolve(missing.join()));
  assert.deepEqual(await get('a'), ['a']);
  t.mock.timers.tick(4999);
  assert.deepEqual(await get('a', 'b', 'c'), ['a', 'b,c']);
  t.mock.timers.tick(1);
  assert.deepEqual(await get('a', 'b', 'd'), ['a,d', 'b,c']);
});

/** A node that answers with these CPU figures, for the first ID that it is asked for or for `id`. */
const recorded = (cpus: readonly number[], id?: string): Partial<Handlers<'NodeUsage'>> => ({
  GetNodeHistory: ({ ids }) => {
    const values = Buffer.alloc(8 * cpus.length);
    cpus.forEach((value, step) => values.writeFloatLE(value, 8 * step));
    return { series: [{ id: id ?? ids[0] ?? '', values }] };
  },
});

test("[USG4] [USG2] a service's history includes nodes that its tasks have left", async () => {
  await using bench = await cluster(
    { web: ['a'] },
    {
      a: recorded([NaN, NaN, 0.2, 0.2]),
      former: recorded([NaN, 0.1, 0.1, NaN]),
      negative: recorded([1, 1, -1, 1]),
      other: recorded([1, 1, 1, 1], 'db'),
      short: recorded([1]),
    },
  );
  const history = (of: string) => bench.usage.history({ of, spanMs: 40_000 });
  const { series, notes, startMs } = await history('services');
  assert.deepEqual(
    series[0]?.points.map(({ timeMs, cpus }) => [timeMs - startMs, cpus]),
    [
      [10_000, 0.1],
      [20_000, 0.3],
      [30_000, 0.2],
    ],
  );
  assert.deepEqual(
    notes.map(({ nodeId }) => nodeId),
    ['negative', 'other', 'short'],
  );
  const tasks = await history('tasks');
  assert.deepEqual([tasks.series[0]?.name, tasks.series[0]?.points.length], ['web.1', 2]);
  assert.deepEqual(tasks.notes, []);
  assert.deepEqual(
    (await history('nodes')).series.map(({ points }) => points.length),
    [2, 2, 0, 0, 0],
  );
  await assert.rejects(history('disks'), /must be services, tasks, nodes or requests/);
  await assert.rejects(bench.usage.history({ of: 'nodes', spanMs: 1e9 }), /kept for 24 hours/);
});

test('[USG4] every window is one that nodes accept, within the number of points', () => {
  for (const spanMs of [1, 10_000, 65_000, USAGE.hourMs, USAGE.hourMs + 1, USAGE.dayMs]) {
    for (const pointsMax of [1, 7, 10, 359, 100_000]) {
      const window = usageWindow(NOW_MS + 123_456, spanMs, pointsMax);
      assert.ok(window.steps >= 1 && window.steps <= pointsMax, `${spanMs} ${pointsMax}`);
      assert.ok(isValidWindow(window, Math.min(USAGE.seriesMax, USAGE.pointsMax / pointsMax)));
    }
  }
});
