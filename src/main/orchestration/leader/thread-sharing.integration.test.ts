import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../../test/support/until.ts';
import { Cluster, Network, Node, Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { REAL_TURNS, type Turns } from '../../base/kit/turns.ts';
import { silentLog } from '../../log.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { Allocation } from './allocation/allocation.ts';
import { Placement } from './placement/placement.ts';
import { Term } from './testing/term.ts';
import { LARGE, RETURN_MS, ThreadSharing } from './thread-sharing.ts';

const WAIT_MS = 60_000;
/** The loop reads the test's clock every few milliseconds. */
const TURNS: Turns = { ...REAL_TURNS, after: (ms, run) => REAL_TURNS.after(Math.min(ms, 5), run) };

const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `many${i}`);

test('[LEAD20] the allocator has its own thread only in a large cluster, and moves without loss', async () => {
  let nowMs = 1_700_000_000_000;
  const env = { nowMs: () => nowMs, randBelow: () => 0, newId: () => 'id' };
  const { store } = openMemoryStore(env);
  await store.update((tx) => {
    tx.clusters.create(Cluster.create({ id: 'c', spec: { annotations: { name: 'default' } } }));
    const ipam = { configs: [{ subnet: '10.5.0.0/16' }] };
    tx.networks.create(Network.create({ id: 'net', spec: { annotations: { name: 'net' }, ipam } }));
  });
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
  await using term = new Term({ store, env, log, turns: TURNS });
  const sharing = new ThreadSharing(term.leading);
  const allocation = new Allocation(term.leading, sharing.openAllocator);
  const placement = new Placement(term.leading, sharing.openPlacement);
  await term.start(allocation, placement, sharing);

  const allocator = () => allocation.stats()[0] ?? assert.fail();
  const becomes = (isShared: boolean, generation: number) =>
    until(`generation ${generation}`, WAIT_MS, () => {
      return allocator().isShared === isShared && allocator().generation === generation;
    });
  /** Creates tasks, waits for their addresses, and removes the tasks. */
  const addressesOf = async (ids: readonly string[]): Promise<string[]> => {
    const spec = { networks: [{ target: 'net' }] };
    const rest = { spec, desiredState: TaskState.RUNNING, status: { state: TaskState.NEW } };
    await store.batch(ids, (tx, id) => tx.tasks.create(Task.create({ id, ...rest })));
    const read = (): string[] =>
      store.view(({ tasks }) =>
        ids.flatMap((id) => tasks.get(id)?.toTask().networks[0]?.addresses ?? []),
      );
    await until('the tasks have addresses', WAIT_MS, () => read().length === ids.length);
    const addresses = read();
    await store.batch(ids, (tx, id) => tx.tasks.remove(id));
    return addresses;
  };

  assert.ok(allocator().isShared);
  const given = await addressesOf(['first']);
  given.push(...(await addressesOf(names(LARGE.tasks))));
  await becomes(false, 2);

  nowMs += RETURN_MS - 1;
  await sleep(20);
  given.push(...(await addressesOf(['second'])));
  await becomes(false, 2);
  nowMs += 1;
  await becomes(true, 3);
  given.push(...(await addressesOf(['third'])));

  await store.batch(names(LARGE.nodes), (tx, id) => tx.nodes.create(Node.create({ id })));
  await becomes(false, 4);
  given.push(...(await addressesOf(['fourth'])));

  assert.equal(new Set(given).size, given.length, 'no address was used twice');
  assert.deepEqual(warnings, []);
  assert.equal(allocator().restarts, 0);
  assert.equal(placement.stats().generation, 1);
});
