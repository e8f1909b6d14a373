/** A release has the same outcome whenever its client ends, and whenever another leader is elected. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest, RUNS_LONG } from '../../support/long.ts';
import { api, type DeployOptions, Shop, web } from './shop.ts';

const OLD = ['api:1', 'web:1'];
const UNDONE = { running: OLD, history: ['succeeded', 'failed (rolled back)'] };
const CASES = [
  { tag: '2', atomic: false, running: ['api:2', 'web:2'], history: ['succeeded', 'succeeded'] },
  { tag: 'crash', atomic: false, ...UNDONE },
  { tag: '500', atomic: false, ...UNDONE },
  { tag: '500', atomic: true, ...UNDONE },
];

const isWrite = (method: string): boolean => !/^(Get|List)/.test(method);

for (const { tag, atomic, ...expected } of CASES) {
  if (!RUNS_LONG && tag === '500') continue;
  const name = `api:${tag}${atomic ? ' with --atomic' : ''}`;

  const outcomeWith = async (options: (shop: Shop) => DeployOptions, seed = 1) => {
    const shop = await Shop.open({}, BigInt(seed));
    await shop.deploy({ web: web('2'), api: api(tag) }, { atomic, ...options(shop) });
    await shop.settle();
    return { running: shop.running, history: shop.history };
  };

  const endAfterCalls = async (withReads: boolean): Promise<void> => {
    const calls: { readonly method: string; readonly atMs: number }[] = [];
    const living = await outcomeWith(({ world }) => ({
      endsAfter: (method) => {
        calls.push({ method, atMs: world.nowMs });
        return false;
      },
    }));
    assert.deepEqual(living, expected);
    const switched = calls.findIndex(({ method }) => method === 'UpdateRelease');
    for (const [at, { method, atMs }] of calls.entries()) {
      // A read at the same instant as the call before it leaves the cluster in the same state.
      const isDistinct = isWrite(method) || (withReads && atMs !== calls[at - 1]?.atMs);
      if (at < switched || !isDistinct) continue;
      let count = 0;
      const outcome = await outcomeWith(() => ({ endsAfter: () => (count += 1) > at }));
      assert.deepEqual(outcome, expected, `the client ended after call ${at}, ${method}`);
    }
  };

  const electAt = async (times: readonly number[]): Promise<void> => {
    for (const ms of times) {
      for (const isDetached of [true, false]) {
        const outcome = await outcomeWith(({ world, nodes }) => {
          world.after(ms, nodes.stage.begin);
          return { isDetached };
        }, ms);
        assert.deepEqual(outcome, expected, `election and seed ${ms}, detached: ${isDetached}`);
      }
    }
  };

  test(`[RLS13] a release of ${name} has the same outcome if its client ends after any write`, () =>
    endAfterCalls(false));
  longTest(
    `[RLS13] a release of ${name} has the same outcome if its client ends after any call`,
    () => endAfterCalls(true),
  );
  test(`[RLS13] a release of ${name} has the same outcome after an election, with and without a client`, () =>
    electAt([7000]));
  longTest(`[RLS13] a release of ${name} has the same outcome after an election at any time`, () =>
    electAt(Array.from({ length: 15 }, (_, at) => 100 + at * 2100)),
  );
}
