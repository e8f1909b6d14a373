import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../main/cli/connection.ts';
import { openControlSocket } from '../../main/cli/testing/control-socket.ts';
import type { Transaction } from '../../main/cluster/store/transaction.ts';
import { Code, RpcError } from '../rpc/errors.ts';
import { Node, Service, Task } from '../wire/gen/objects.ts';
import { NodeStatusState, TaskState, UpdateConfigUpdateOrder } from '../wire/gen/types.ts';
import type { Cluster } from './cluster.ts';
import { type MoveOptions, moveTasks, planRebalance } from './rebalance.ts';

const { RUNNING, SHUTDOWN, REMOVE } = TaskState;

type Leader = (tx: Transaction, oldId: string, newId: string) => void;

const finishes: Leader = (tx, oldId, newId) => {
  tx.tasks.patch(oldId, { state: SHUTDOWN, desiredState: SHUTDOWN });
  tx.tasks.patch(newId, { state: RUNNING, desiredState: RUNNING });
};

/** Services a and b have three tasks each on n1, and n2 and n3 are empty. */
function lopsided(tx: Transaction): void {
  for (const id of ['n1', 'n2', 'n3']) {
    tx.nodes.create(Node.create({ id, status: { state: NodeStatusState.READY } }));
  }
  for (const name of ['a', 'b']) {
    const mode = { case: 'replicated', value: { replicas: 3n } } as const;
    const update = { order: UpdateConfigUpdateOrder.START_FIRST };
    tx.services.create(Service.create({ id: name, spec: { annotations: { name }, mode, update } }));
    for (const slot of [1, 2, 3]) {
      const place = { id: `${name}-${slot}`, serviceId: name, slot, nodeId: 'n1' };
      tx.tasks.create(Task.create({ ...place, desiredState: RUNNING, status: { state: RUNNING } }));
    }
  }
}

/** The response to every first request for a move is lost, as in a leader change. */
function losingResponses(cluster: Cluster): Cluster {
  let calls = 0;
  const MoveTask: Cluster['operator']['MoveTask'] = async (request) => {
    const response = await cluster.operator.MoveTask(request);
    if ((calls += 1) % 2 === 1) throw new RpcError(Code.UNAVAILABLE, 'connection lost');
    return response;
  };
  let nowMs = 0;
  const clock = { nowMs: () => nowMs, sleep: async (ms: number) => void (nowMs += ms) };
  return { ...cluster, clock, operator: { ...cluster.operator, MoveTask } };
}

async function eventsOf(leader: Leader, options?: MoveOptions): Promise<readonly string[]> {
  await using socket = await openControlSocket();
  await socket.store.update(lopsided);
  return await withCluster(socket.path, async (direct) => {
    const cluster = losingResponses(direct);
    const events: string[] = [];
    for await (const event of moveTasks(cluster, (await planRebalance(cluster)).moves, options)) {
      const { type, move } = event;
      events.push(`${type} ${move.service} ${type === 'failed' ? event.cause : move.toNode}`);
      if (type === 'started') {
        await socket.store.update((tx) => leader(tx, move.taskId, event.newTaskId));
      }
    }
    return events;
  });
}

test('[REB8] [REB4] moves begin in order, and overlap only for other services and nodes', async () => {
  assert.deepEqual(await eventsOf(finishes), [
    'started a n2',
    'moved a n2',
    'started a n3',
    'started b n2',
    'moved a n3',
    'moved b n2',
    'started b n3',
    'moved b n3',
  ]);
});

test('[REB8] no move begins after a failure', async () => {
  const events = await eventsOf((tx, oldId, newId) => {
    tx.tasks.patch(oldId, { message: 'could not be moved: no image' });
    tx.tasks.patch(newId, { desiredState: REMOVE });
  });
  assert.deepEqual(events, ['started a n2', 'failed a no image']);
});

test('[REB8] no move begins after an interruption or the timeout', async () => {
  const interrupted = new AbortController();
  let begun = 0;
  const interrupts: Leader = (...move) => {
    begun += 1;
    finishes(...move);
    interrupted.abort();
  };
  await assert.rejects(eventsOf(interrupts, interrupted), { code: 'interrupted' });
  assert.equal(begun, 1);
  await assert.rejects(
    eventsOf(() => undefined, { timeoutMs: 5000 }),
    { code: 'timeout' },
  );
});
