import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { until } from '../../../../test/support/until.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { silentLog as log } from '../../log.ts';
import { Feed, type FeedStream, follow, report, retryDelayMs } from './feed.ts';

const TIMEOUT_MS = 20_000;
const unavailable = new RpcError(Code.UNAVAILABLE, 'no leader');
const unimplemented = new RpcError(Code.UNIMPLEMENTED, 'unknown call');

function open(feed: Feed<number>, stream: FeedStream<number>) {
  const sent: unknown[] = [];
  const hangUp = new AbortController();
  const write = async (message: unknown): Promise<void> => void sent.push(message);
  const ended = feed.serve({ signal: hangUp.signal, write }, stream).catch((error: unknown) => {
    return error instanceof RpcError ? error.code : 'closed';
  });
  return { sent, hangUp, ended };
}

test('[FEED1] a stream gets the state at once, and one message for gathered changes', async () => {
  const feed = new Feed<number>(() => 1);
  feed.start();
  let state = 0;
  const { sent } = open(feed, { next: () => [state] });
  assert.deepEqual(sent, [0]);
  for (state of [1, 2, 3]) feed.wakeAll();
  await until('the second message', TIMEOUT_MS, () => sent.length > 1);
  assert.deepEqual(sent, [0, 3]);
  feed.stop();
});

test('[FEED14] an urgent wake shortens one gathering', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const feed = new Feed<number>(() => 100);
  feed.start();
  const { sent } = open(feed, { key: 'node', next: () => [1] });
  const sentAfter = async (ms: number): Promise<number> => {
    t.mock.timers.tick(ms);
    await nextTurn();
    return sent.length;
  };
  feed.wakeUrgently('node');
  assert.deepEqual([await sentAfter(19), await sentAfter(1)], [1, 2]);
  feed.wake('node');
  assert.deepEqual([await sentAfter(99), await sentAfter(1)], [2, 3]);
  feed.stop();
});

test('[FEED2] streams end with the term, and a node replaces its own stream', async () => {
  const feed = new Feed<number>(() => 20);
  let closes = 0;
  const connect = () => open(feed, { key: 'node', next: () => [1], onClose: () => closes++ });
  assert.equal(await connect().ended, Code.UNAVAILABLE);
  feed.start();
  const [first, second] = [connect(), connect()];
  assert.deepEqual([await first.ended, closes, feed.size], [Code.ABORTED, 0, 1]);
  second.hangUp.abort();
  assert.deepEqual([await second.ended, closes, feed.size], ['closed', 1, 0]);

  const gathering = connect();
  // Both immediates run in one phase of the event loop, so the feed's timer cannot fire between them.
  setImmediate(() => feed.wake('node'));
  await nextTurn();
  feed.stop();
  feed.start();
  assert.deepEqual([await gathering.ended, gathering.sent, closes], [Code.UNAVAILABLE, [1], 1]);
});

test('[FEED3] [FEED6] a report is sent when it differs, after a failure, and with each new stream', async () => {
  const session = new AbortController();
  const streams: PromiseWithResolvers<void>[] = [];
  const sent: string[] = [];
  let state = 'a';
  let changed: (() => void) | undefined;
  const following = follow({ signal: session.signal, log }, 'test', async (scope) => {
    report(scope, 'test', {
      watch: (wake) => (changed = wake),
      read: () => state,
      send: async (value) => {
        if (sent.push(value) === 2) throw unavailable;
      },
    });
    const stream = Promise.withResolvers<void>();
    streams.push(stream);
    await stream.promise;
  });
  for (state of ['a', 'b']) {
    changed?.();
    await nextTurn();
  }
  await until('the retry', TIMEOUT_MS, () => sent.length === 3);
  assert.equal(streams.length, 1);
  streams[0]?.reject(unavailable);
  await until('the report to the new leader', TIMEOUT_MS, () => sent.length === 4);
  streams[1]?.reject(unavailable);
  await nextTurn();
  session.abort();
  assert.equal(await following, 'ended');
  state = 'c';
  changed?.();
  await nextTurn();
  assert.deepEqual([sent, streams.length], [['a', 'b', 'b', 'b'], 2]);
});

test('[FEED4] the retry delay lies in the upper half of a bound that doubles from 250 ms to 5 s', () => {
  for (const [retries, boundMs] of [250, 500, 1000, 2000, 4000, 5000, 5000].entries()) {
    const delayMs = retryDelayMs(retries);
    assert.ok(delayMs >= boundMs / 2 && delayMs < boundMs, `${delayMs} ms for retry ${retries}`);
  }
});

test('[FEED5] a stream that the leader does not implement is not opened again, and its scope ends', async (t) => {
  const scopes: AbortSignal[] = [];
  const outcome = await follow({ signal: t.signal, log }, 'test', async ({ signal }) => {
    scopes.push(signal);
    throw unimplemented;
  });
  assert.deepEqual([outcome, scopes.map(({ aborted }) => aborted)], ['unsupported', [true]]);
});

test('[FEED12] a change that can wait is sent after its delay, or with an earlier one', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const feed = new Feed<number>();
  feed.start();
  const { sent } = open(feed, { next: () => [0] });
  const sentAfter = async (ms: number): Promise<number> => {
    t.mock.timers.tick(ms);
    await nextTurn();
    return sent.length;
  };
  feed.wakeAllWithin(1000);
  assert.equal(await sentAfter(999), 1);
  feed.wakeAllWithin(1000);
  assert.equal(await sentAfter(1), 2);
  feed.wakeAllWithin(1000);
  feed.wakeAll();
  assert.equal(await sentAfter(0), 3);
  assert.equal(await sentAfter(1000), 3);
  feed.wakeAllWithin(1000);
  assert.equal(await sentAfter(1000), 4);
  feed.stop();
});
