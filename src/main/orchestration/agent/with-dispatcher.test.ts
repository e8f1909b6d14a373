/** Real agents with the real dispatcher and log broker, over mutual TLS. */
import assert from 'node:assert/strict';
import { before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../../test/support/until.ts';
import { LOG_BATCH_BYTES } from '../../../shared/lanes/tasks.ts';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { NodeStatusState, TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import { testCluster, type TestCluster } from '../../cluster/ca/testing/identities.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { logLine } from './testing/fake-controllers.ts';
import { Leader } from './testing/leader.ts';
import { NodeBench } from './testing/node-bench.ts';

const { RUNNING } = TaskState;

/** Agents report what their controllers are given as running. */
const runAll = (node: NodeBench): void => {
  node.controllers.onAssign = async (ids) => {
    const status = TaskStatus.create({ state: RUNNING });
    await node.agent.statuses(ids.map((taskId) => ({ taskId, status })));
  };
};

describe('agents with a dispatcher', () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await testCluster();
  });

  const start = async (nodeIds: readonly string[]) => {
    const stack = new AsyncDisposableStack();
    const leader = stack.use(await Leader.start(cluster, nodeIds));
    const managers = [leader.listener.address];
    const nodes: NodeBench[] = [];
    for (const nodeId of nodeIds) {
      nodes.push(stack.use(await NodeBench.start({ cluster, nodeId, managers })));
    }
    return { stack, leader, nodes };
  };

  test('a task goes to its node and its state comes back', async () => {
    const { stack, leader, nodes } = await start(['n1', 'n2']);
    await using _ = stack;
    nodes.forEach(runAll);
    for (const id of ['a', 'b']) await leader.createTask(id, 'n1');
    await leader.createTask('c', 'n2');
    await leader.until((view) => [...view.tasks.all()].every(({ state }) => state === RUNNING));
    assert.deepEqual(
      nodes.map((node) => [...node.controllers.tasks.keys()].toSorted()),
      [['a', 'b'], ['c']],
    );
  });

  test('[AGT18] [AGT43] [HBT13] a node of a large cluster waits for its turn, unless it has a reason not to', async () => {
    const nodeIds = Array.from({ length: 400 }, (_, i) => `n${i}`);
    await using leader = await Leader.start(cluster, nodeIds);
    const { address } = leader.listener;
    await using node = await NodeBench.start({ cluster, nodeId: 'n1', managers: [address] });
    /** The bounds of the first delay after `end` has ended a session that has had a heartbeat. */
    const boundsAfter = async (end: () => unknown): Promise<number[]> => {
      while (node.agent.reconnectWindowMs !== 1000) await sleep(5);
      node.delays.length = 0;
      await end();
      while (node.delays.length === 0) await sleep(5);
      return node.delays.slice(0, 2);
    };
    assert.ok(!(await boundsAfter(() => node.agent.reconnect())).includes(1000));
    node.isUrgent = true;
    assert.ok(!(await boundsAfter(() => leader.stop(true))).includes(1000));
    node.isUrgent = false;
    await leader.lead();

    // A node that does not know the window still reads its period.
    const { rootPem, ...identity } = await cluster.member('n2', Role.WORKER);
    using channel = new Channel({ to: 'manager', address, rootPem, identity });
    const { Session, Heartbeat } = channel.service('Dispatcher');
    for await (const { sessionId } of Session({})) {
      assert.ok([4, 5].includes((await Heartbeat({ sessionId })).period?.seconds ?? 0));
      break;
    }

    assert.deepEqual(await boundsAfter(() => leader.stop(true)), [100, 1000]);
  });

  test('[DSP15] a leader that stops keeps no connection, and says where its nodes are', async () => {
    const { stack, leader, nodes } = await start(['n1', 'n2']);
    await using _ = stack;
    nodes.forEach(runAll);
    for (const nodeId of ['n1', 'n2']) await leader.createTask(`t-${nodeId}`, nodeId);
    await leader.until((view) => [...view.tasks.all()].every(({ state }) => state === RUNNING));
    const began = performance.now();
    await leader[Symbol.asyncDispose](); // its grace is a minute
    assert.ok(performance.now() - began < 30_000);
    const states = leader.store.view((view) => [...view.nodes.all()].map((n) => n.status.state));
    const { DISCONNECTED } = NodeStatusState;
    assert.deepEqual(states, [DISCONNECTED, DISCONNECTED]);
  });

  test('[AGT8] [HBT4] a node that leaves is DOWN once its tasks have ended, and does not come back', async () => {
    const { stack, leader, nodes } = await start(['n1', 'n2']);
    await using _ = stack;
    nodes.forEach(runAll);
    await leader.createTask('a', 'n1');
    await leader.until((view) => view.tasks.get('a')?.state === RUNNING);
    const [node] = nodes;
    assert.ok(node !== undefined);
    const ended = Promise.withResolvers<void>();
    node.controllers.onRemoved = (ids) => void ended.promise.then(() => node.agent.removed(ids));
    const stateOf = () => leader.store.view((view) => view.nodes.get('n1')?.status.state);
    const leaving = node.agent.leave(60_000);
    await leader.createTask('b', 'n2');
    await leader.until((view) => view.tasks.get('b')?.state === RUNNING);
    assert.equal(stateOf(), NodeStatusState.READY);
    ended.resolve();
    await leaving;
    assert.equal(stateOf(), NodeStatusState.DOWN);
    const state = leader.store.view((view) => view.tasks.get('a')?.state);
    assert.equal(state, TaskState.ORPHANED);
    await leader.createTask('c', 'n2');
    await leader.until((view) => view.tasks.get('c')?.state === RUNNING);
    assert.equal(stateOf(), NodeStatusState.DOWN);
  });

  test('[AGT30] a node announces why it stops, and its tasks keep their state', async () => {
    const { stack, leader, nodes } = await start(['n1', 'n2']);
    await using _ = stack;
    nodes.forEach(runAll);
    for (const nodeId of ['n1', 'n2']) await leader.createTask(`t-${nodeId}`, nodeId);
    await leader.until((view) => [...view.tasks.all()].every(({ state }) => state === RUNNING));
    await nodes[0]?.agent.announceStop('restart');
    await nodes[1]?.agent.announceStop('hostShutdown');
    leader.store.view((view) => {
      const messages = ['n1', 'n2'].map((id) => view.nodes.get(id)?.status.message);
      assert.deepEqual(messages, [NODE_MESSAGE.restarting, NODE_MESSAGE.hostShutdown]);
      assert.ok([...view.tasks.all()].every(({ state }) => state === RUNNING));
    });
  });

  test('[LOGB8] a client that stops reading logs stops their node after a few megabytes', async () => {
    const { stack, leader, nodes } = await start(['n1']);
    await using _ = stack;
    const { controllers } = nodes[0] ?? assert.fail();
    nodes.forEach(runAll);
    await leader.createTask('t', 'n1');
    await leader.until((view) => view.tasks.get('t')?.state === RUNNING);
    const { rootPem, ...identity } = await cluster.member('m1', Role.MANAGER);
    const { address } = leader.listener;
    using channel = new Channel({ to: 'manager', address, rootPem, identity });
    const responses = channel.service('Logs').SubscribeLogs({ selector: { serviceIds: ['web'] } });
    const reader = responses[Symbol.asyncIterator]();
    const first = reader.next();
    const { message, logs } = await until('the node is asked', 60_000, () => controllers.opened[0]);
    const batch = logLine(message.id, 'n1', 'x'.repeat(LOG_BATCH_BYTES));
    const total = 400;
    let sent = 0;
    // As a thread does: another batch for the credit of each one.
    const send = (): void => ((sent += 1) <= total ? logs.take(0, batch) : logs.threadEnded(0, []));
    controllers.onCredit = send;
    send();
    await first;
    for (let seen = 0; seen !== sent; await sleep(200)) seen = sent;
    assert.ok(sent * LOG_BATCH_BYTES < 4 << 20, `${sent} batches were accepted`);
    const rest = await Array.fromAsync({ [Symbol.asyncIterator]: () => reader });
    assert.equal(rest.length, total - 1);
  });

  test('logs go from nodes to a client; a node that goes meanwhile is named', async () => {
    const { stack, leader, nodes } = await start(['n1', 'n2']);
    await using _ = stack;
    nodes.forEach(runAll);
    for (const nodeId of ['n1', 'n2']) await leader.createTask(`t-${nodeId}`, nodeId);
    await leader.until((view) => [...view.tasks.all()].every(({ state }) => state === RUNNING));
    const { rootPem, ...identity } = await cluster.member('m1', Role.MANAGER);
    const { address } = leader.listener;
    using channel = new Channel({ to: 'manager', address, rootPem, identity });
    const request = { selector: { serviceIds: ['web'] } };
    const lines: string[] = [];
    const reading = (async () => {
      for await (const { messages } of channel.service('Logs').SubscribeLogs(request)) {
        for (const { data } of messages) lines.push(Buffer.from(data).toString());
        if (lines.length === 1) nodes[1]?.agent.stop();
      }
    })();
    while (nodes.some((node) => node.controllers.opened.length === 0)) {
      await new Promise<void>((resolve) => void setImmediate(resolve));
    }
    const [first, second] = nodes.map((node) => node.controllers.opened[0]?.logs);
    const id = nodes[0]?.controllers.opened[0]?.message.id ?? '';
    second?.take(0, logLine(id, 'n2', 'half of it'));
    first?.take(0, logLine(id, 'n1', 'all of it'));
    first?.threadEnded(0, []);
    await assert.rejects(reading, /following reasons: node n2 disconnected unexpectedly$/);
    assert.deepEqual(lines.toSorted(), ['all of it', 'half of it']);
  });
});
