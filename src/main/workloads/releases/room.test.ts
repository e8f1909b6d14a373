import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { SENT_LABEL } from '../../../shared/client/deploy/versions.ts';
import { Random } from '../../../shared/kit/random.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';
import { DOCKER_LABEL, secretPrefixOf, stackOf } from '../../../shared/stack/labels.ts';
import { Node, Secret, Service } from '../../../shared/wire/gen/objects.ts';
import {
  BeginReleaseRequest,
  LockStackRequest,
  UpdateReleaseRequest,
} from '../../../shared/wire/gen/releases.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { realEnv } from '../../env.ts';
import { isSent } from './budget.ts';
import { lock, unlock } from './locks.ts';
import { getRoom, makeRoom } from './room.ts';
import { begin, get, list, update } from './service.ts';
import { reportsOf } from '../volumes/locate.ts';
import { PREVIEWS } from '../previews/stored.ts';
import { PreviewRecord } from '../../../shared/wire/gen/previews.ts';

const BUDGET = 6400;

async function setUp() {
  const { store } = openMemoryStore(realEnv);
  const context = { store, env: realEnv, hasImage: () => true, reportsOf };
  const addNode = (id: string, role: NodeRole, memoryBytes: number, limit?: number) => {
    const labels = limit === undefined ? {} : { [LABELS.memoryLimit.key]: String(limit) };
    const description = { resources: { memoryBytes }, engine: { labels } };
    return store.update((tx) => tx.nodes.create(Node.create({ id, role, description })));
  };
  await addNode('manager', NodeRole.MANAGER, 2 ** 30, 10 * BUDGET);
  await addNode('worker', NodeRole.WORKER, 8);
  const take = (stack: string) =>
    lock(
      context,
      LockStackRequest.create({ stack, lockId: 'a', action: 'deploy' }),
      stack.startsWith('pr-') ? stack : undefined,
    );

  /** Stores a new file, and a service that uses it. */
  const send = (stack: string, bytes: number) =>
    store.update((tx) => {
      const id = realEnv.newId();
      const [name, labels] = [secretPrefixOf(stack) + id, { [DOCKER_LABEL]: stack }];
      const annotations = { name, labels: { ...labels, [SENT_LABEL]: './dist' } };
      tx.secrets.create(Secret.create({ id, spec: { annotations, data: new Uint8Array(bytes) } }));
      const value = { secrets: [{ secretId: id, secretName: name }] };
      const task = { runtime: { case: 'container', value } } as const;
      const spec = { annotations: { name: stack, labels }, task };
      const [next, old] = [Service.create({ id: stack, spec }), tx.services.get(stack)];
      if (old === undefined) tx.services.create(next);
      else tx.services.update({ ...next, meta: old.meta, previousSpec: old.spec });
    });

  /** A client's deploy. With 0 bytes it sends nothing. */
  async function deploy(stack: string, addedBytes: number, outcome = 'succeeded', isOld = false) {
    const request = { stack, addedBytes, usedIds: [] };
    const room = isOld || addedBytes === 0 ? undefined : await makeRoom(context, request);
    if (room?.refusal) return room;
    await take(stack);
    const own = { stack, lockId: 'a' };
    const begun = await begin(context, BeginReleaseRequest.create({ ...own, changed: [stack] }));
    if (addedBytes > 0) await send(stack, addedBytes);
    const { number } = begun.release;
    for (const each of ['deploying', outcome])
      await update(context, UpdateReleaseRequest.create({ ...own, number, outcome: each }));
    await unlock(context, own);
    return room;
  }

  const releases = (stack: string) => list(context, stack).releases;
  return {
    context,
    addNode,
    take,
    deploy,
    releases,
    kept: (stack: string) => releases(stack).flatMap((each) => (each.expired ? [] : each.number)),
    makePreview: (stack: string) =>
      store.update((tx) => PREVIEWS.create(tx, stack, PreviewRecord.create({ stack }))),
    storedBytes: (stacks: readonly string[]) =>
      store
        .view((view) => [...view.secrets.all()])
        .filter((secret) => stacks.includes(stackOf(secret) ?? ''))
        .reduce((sum, { spec }) => sum + (isSent(spec) ? spec.data.length : 0), 0),
  };
}

test('[RLS100] the oldest releases of the stack with the most old bytes expire', async () => {
  const { deploy, kept } = await setUp();
  for (let i = 0; i < 4; i += 1) await deploy('blog', 10);
  for (let i = 0; i < 5; i += 1) assert.deepEqual((await deploy('shop', 1200))?.expiring, []);
  assert.deepEqual((await deploy('shop', 1200))?.expiring, [{ stack: 'shop', number: 1 }]);
  assert.deepEqual((await deploy('blog', 1000))?.expiring, [{ stack: 'shop', number: 2 }]);
  assert.deepEqual(kept('shop'), [6, 5, 4, 3]);
  assert.deepEqual(kept('blog'), [5, 4, 3, 2, 1]);
});

test('[RLS101] files stay that the deploy uses again, or that a locked stack may need', async () => {
  const { context, deploy, kept, releases, take } = await setUp();
  for (let i = 0; i < 5; i += 1) await deploy('shop', 1200);
  const usedIds = releases('shop').flatMap((each) => each.payloads.map(({ id }) => id));
  const request = { stack: 'shop', addedBytes: 1200, usedIds: usedIds.slice(-1) };
  assert.deepEqual(getRoom(context, request).expiring, [{ stack: 'shop', number: 2 }]);
  const ofOther = getRoom(context, { ...request, stack: 'blog' });
  assert.deepEqual(ofOther.expiring, [{ stack: 'shop', number: 1 }]);
  await take('shop');
  assert.equal((await deploy('blog', 1200))?.refusal, '');
  assert.deepEqual(kept('shop'), [5, 4, 3, 2, 1]);
});

test('[RLS102] over the budget, only a deploy that adds bytes is refused, and nothing is removed', async () => {
  const { addNode, deploy, kept } = await setUp();
  for (let i = 0; i < 5; i += 1) await deploy('shop', 1200);
  await addNode('older', NodeRole.MANAGER, 10 * 2000);
  assert.match((await deploy('shop', 1))?.refusal ?? '', /build the files into the image/);
  await deploy('shop', 0);
  assert.deepEqual(kept('shop'), [6, 5, 4, 3, 2, 1]);
});

test('[PRV25] previews that have used up their budget are refused, even in the plan of a first deploy', async () => {
  const { context, deploy, makePreview } = await setUp();
  await makePreview('pr-1');
  await deploy('pr-1', 600);
  const request = { stack: 'pr-2', addedBytes: 100, usedIds: [] };
  assert.match(
    getRoom(context, request, true).refusal,
    /of all previews to 640B.* remove a preview$/,
  );
  assert.equal((await deploy('shop', BUDGET))?.refusal, '');
});

test('[RLS100] [RLS101] [RLS103] [PRV25] any deploys stay within the budget, as planned, and keep the way back', async (t) => {
  t.diagnostic(`seed ${TEST_SEED}`);
  const random = new Random(TEST_SEED);
  const { context, deploy, releases, storedBytes, makePreview } = await setUp();
  const [ordinary, previews] = [
    ['shop', 'blog'],
    ['pr-1', 'pr-2'],
  ];
  for (const stack of previews) await makePreview(stack);
  const stacks = [...ordinary, ...previews];
  const expired = () =>
    stacks
      .flatMap(releases)
      .flatMap((each) => (each.expired ? `${each.stack} ${each.number}` : []));
  for (let i = 0; i < (RUNS_LONG ? 250 : 100); i += 1) {
    const stack = stacks[random.below(4)] ?? '';
    const [others, divisor] = previews.includes(stack) ? [ordinary, 10] : [previews, 1];
    const ofOthers = storedBytes(others);
    const outcome = random.below(3) === 0 ? 'failed' : 'succeeded';
    const before = new Set(expired());
    // Even five such files of each stack fit, so no deploy is refused.
    const bytes = Math.floor((300 + random.below(340)) / divisor);
    const room = await deploy(stack, bytes, outcome, random.below(4) === 0);
    assert.ok(storedBytes(ordinary) <= BUDGET, `${storedBytes(ordinary)} bytes`);
    assert.ok(storedBytes(previews) <= BUDGET / 10, `${storedBytes(previews)} bytes of previews`);
    assert.equal(storedBytes(others), ofOthers);
    if (room !== undefined) {
      assert.equal(room.refusal, '');
      const planned = room.expiring.map((each) => `${each.stack} ${each.number}`);
      assert.deepEqual(new Set(expired()).difference(before.union(new Set(planned))), new Set());
    }
    for (const history of stacks.map(releases)) {
      const good = history.find((each) => each.outcome === 'succeeded');
      const target = history.find((each) => each.outcome === 'succeeded' && !each.current);
      for (const release of [history[0], good, target].filter((each) => each !== undefined))
        assert.deepEqual(get(context, { ...release, before: false }).missing, []);
    }
  }
});
