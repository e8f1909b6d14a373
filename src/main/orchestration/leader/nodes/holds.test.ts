/** Restarts and outages, through the dispatcher. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeDescription,
  NodeRole,
  NodeStatusState,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import { Bench, MANAGER } from '../../dispatcher/testing/bench.ts';

const { READY, DOWN, DISCONNECTED } = NodeStatusState;
const UP = { state: READY, message: '' };
const WAITING = { state: READY, message: NODE_MESSAGE.awaitsOthers };
const RESTARTING = { state: DISCONNECTED, message: NODE_MESSAGE.restarting };
const LOST = { state: DOWN, message: NODE_MESSAGE.lost };
const HELD = { state: DOWN, message: NODE_MESSAGE.heldWithMost };
const HELD_ALONE = { state: DOWN, message: NODE_MESSAGE.heldAlone };

/** Nodes with one running task each, which send heartbeats while they are connected. */
class Fleet implements AsyncDisposable {
  readonly bench: Bench;
  readonly sessions = new Map<string, string>();

  private constructor(bench: Bench) {
    this.bench = bench;
  }

  static async open(...ids: readonly string[]): Promise<Fleet> {
    const fleet = new Fleet(await Bench.open(ids));
    const status = { state: TaskState.RUNNING };
    for (const nodeId of ids) await fleet.bench.createTask(`t-${nodeId}`, { nodeId, status });
    await fleet.connect(...ids);
    await fleet.pass(1);
    return fleet;
  }

  async connect(...ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      this.bench.block(50); // past the window in which registrations gather
      this.sessions.set(id, (await this.bench.register(id)).sessionId);
    }
  }

  silence(...ids: readonly string[]): void {
    for (const id of ids) this.sessions.delete(id);
  }

  async stop(id: string, hostShutdown = false): Promise<void> {
    const sessionId = this.sessions.get(id) ?? assert.fail(id);
    this.silence(id);
    await this.bench.nodeCalls.ask(id, 'AnnounceStop', { sessionId, hostShutdown });
  }

  async pass(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i += 1) {
      for (const [id, sessionId] of this.sessions) await this.bench.beat(sessionId, id);
      await this.bench.pass(1000);
    }
  }

  /** The connected nodes register with a new leader. */
  async changeLeader(): Promise<void> {
    await this.bench.stop();
    await this.bench.lead();
    await this.connect(...this.sessions.keys());
  }

  setAvailability(id: string, availability: NodeSpecAvailability): Promise<void> {
    return this.bench.write((tx) => {
      const node = tx.nodes.get(id) ?? assert.fail(id);
      tx.nodes.update({ ...node, spec: { ...node.spec, availability } });
    });
  }

  expect(status: ReturnType<Bench['node']>, ...ids: readonly string[]): void {
    for (const id of ids) assert.deepEqual({ id, ...this.bench.node(id) }, { id, ...status });
  }

  taskState(nodeId: string): TaskState | undefined {
    return this.bench.store.view((view) => view.tasks.get(`t-${nodeId}`)?.state);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.bench[Symbol.asyncDispose]();
  }
}

test('[LIVE1] a node that restarts has a minute, also under a new leader', async () => {
  await using fleet = await Fleet.open('a', 'b', 'c');
  await fleet.stop('a');
  await fleet.pass(59);
  fleet.expect(RESTARTING, 'a');
  await fleet.connect('a');
  fleet.expect(UP, 'a');
  await fleet.stop('a');
  await fleet.changeLeader();
  await fleet.pass(59);
  fleet.expect(RESTARTING, 'a');
  await fleet.pass(2);
  fleet.expect({ state: DOWN, message: NODE_MESSAGE.notRestarted }, 'a');
});

test('[LIVE2] nodes whose hosts shut down are DOWN at once, however many, and no task is marked as ended', async () => {
  await using fleet = await Fleet.open('a', 'b');
  for (const id of ['a', 'b']) await fleet.stop(id, true);
  const down = { state: DOWN, message: NODE_MESSAGE.hostShutdown };
  fleet.expect(down, 'a', 'b');
  await fleet.pass(30);
  fleet.expect(down, 'a', 'b');
  assert.equal(fleet.taskState('a'), TaskState.RUNNING);
});

test('[LIVE3] one of two workers that dies is lost at the usual time', async () => {
  await using fleet = await Fleet.open(MANAGER, 'a', 'b');
  fleet.silence('a');
  await fleet.pass(15);
  fleet.expect(LOST, 'a');
});

test('[LIVE3] the only worker of a manager that runs tasks is lost at the usual time', async () => {
  await using fleet = await Fleet.open(MANAGER, 'a');
  fleet.silence('a');
  await fleet.pass(15);
  fleet.expect(LOST, 'a');
});

test('[LIVE11] the leader’s own node and nodes that were already lost do not count toward an outage', async () => {
  await using fleet = await Fleet.open(MANAGER, 'a', 'b', 'c', 'old');
  fleet.silence('old');
  await fleet.pass(15);
  fleet.silence('a', 'b');
  await fleet.pass(15);
  fleet.expect(HELD, 'a', 'b');
  fleet.expect(LOST, 'old');
});

test('[LIVE3] a node that reaches its deadline after the others are back is held', async () => {
  await using fleet = await Fleet.open('a', 'b', 'c');
  fleet.silence('a', 'b', 'c');
  await fleet.pass(9);
  await fleet.connect('a', 'b');
  await fleet.pass(10);
  fleet.expect(HELD, 'c');
});

test('[LIVE4] two silent workers of a manager that runs tasks are held for five minutes', async () => {
  await using fleet = await Fleet.open(MANAGER, 'a', 'b');
  fleet.silence('a', 'b');
  await fleet.pass(300);
  fleet.expect(HELD, 'a', 'b');
  await fleet.pass(10);
  fleet.expect(LOST, 'a', 'b');
  assert.equal(fleet.taskState('a'), TaskState.RUNNING);
});

test('[LIVE4] [LIVE5] without a usable node the hold lasts until a minute after the first return', async () => {
  await using fleet = await Fleet.open('a', 'b', 'c');
  fleet.silence('a', 'b', 'c');
  await fleet.pass(900);
  await fleet.connect('a');
  await fleet.pass(58);
  fleet.expect(HELD, 'b', 'c');
  await fleet.pass(3);
  fleet.expect(LOST, 'b', 'c');
});

test('[LIVE4] a link that fails again after a return does not end the hold early', async () => {
  await using fleet = await Fleet.open(MANAGER, 'a', 'b');
  fleet.silence('a', 'b');
  await fleet.pass(30);
  await fleet.connect('a');
  fleet.silence('a');
  await fleet.pass(120);
  fleet.expect(HELD, 'a', 'b');
});

test('[LIVE5] a single silent node is held until another can run its tasks', async () => {
  await using fleet = await Fleet.open('a', 'b');
  await fleet.setAvailability('b', NodeSpecAvailability.PAUSE);
  fleet.silence('a');
  await fleet.pass(400);
  fleet.expect(HELD_ALONE, 'a');
  await fleet.setAvailability('b', NodeSpecAvailability.ACTIVE);
  await fleet.pass(1);
  fleet.expect(LOST, 'a');
});

test('[LIVE6] a new leader continues a hold, and ends it', async () => {
  await using fleet = await Fleet.open(MANAGER, 'a', 'b');
  fleet.silence('a', 'b');
  await fleet.pass(100);
  await fleet.changeLeader();
  await fleet.pass(298);
  fleet.expect(HELD, 'a', 'b');
  await fleet.pass(3);
  fleet.expect(LOST, 'a', 'b');
});

test('[LIVE3] nodes that never register with a new leader are held', async () => {
  await using fleet = await Fleet.open(MANAGER, 'a', 'b');
  fleet.silence('a', 'b');
  await fleet.changeLeader();
  await fleet.pass(31);
  fleet.expect(HELD, 'a', 'b');
});

test('[LIVE7] nodes that return wait for each other, for 20 seconds at most', async () => {
  await using fleet = await Fleet.open('a', 'b', 'c');
  fleet.silence('a', 'b', 'c');
  await fleet.pass(40);
  await fleet.connect('a', 'b');
  await fleet.pass(10);
  fleet.expect(WAITING, 'a', 'b');
  await fleet.connect('c');
  await fleet.pass(1);
  fleet.expect(UP, 'a', 'b', 'c');

  fleet.silence('a', 'b', 'c');
  await fleet.pass(40);
  await fleet.connect('a');
  await fleet.pass(19);
  fleet.expect(WAITING, 'a');
  await fleet.pass(2);
  fleet.expect(UP, 'a');
});

test('[LIVE10] a demoted Docker Engine has a minute to find another manager', async () => {
  await using fleet = await Fleet.open('demoted', 'worker', 'n3', 'n4', 'n5');
  const description = NodeDescription.create({ engine: { engineVersion: '28' } });
  const setRole = (id: string, role: NodeRole): Promise<void> =>
    fleet.bench.write((tx) => {
      const node = tx.nodes.get(id) ?? assert.fail(id);
      tx.nodes.update({ ...node, description, role, spec: { ...node.spec, desiredRole: role } });
    });
  await setRole('demoted', NodeRole.MANAGER);
  await setRole('demoted', NodeRole.WORKER);
  await setRole('worker', NodeRole.WORKER);
  await fleet.pass(2); // a heartbeat after the demotion does not shorten the minute
  fleet.silence('demoted', 'worker');
  await fleet.pass(55);
  fleet.expect(UP, 'demoted');
  fleet.expect(LOST, 'worker');
  await fleet.pass(5);
  fleet.expect(LOST, 'demoted');
});

test('[HBT1] the only node of a cluster is DOWN after three periods, although it is checked less often', async () => {
  await using bench = await Bench.open([MANAGER]);
  await bench.register(MANAGER);
  for (let second = 0; second < 14; second += 1) await bench.pass(1000);
  assert.deepEqual(bench.node(MANAGER), UP);
  await bench.pass(2000);
  assert.equal(bench.node(MANAGER).state, DOWN);
});
