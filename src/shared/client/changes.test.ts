import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code, RpcError } from '../rpc/errors.ts';
import { WatchMessage, WatchRequest } from '../wire/gen/watch.ts';
import { Changes, POLL_MS, WAIT_MS_MAX } from './changes.ts';

/** A manager whose streams the test ends, and a clock that jumps over a sleep when nothing else is left to do. */
function setUp() {
  const state = {
    nowMs: 0,
    roundTripMs: 0,
    refusal: undefined as Error | undefined,
    requests: [] as WatchRequest[],
    streams: [] as PromiseWithResolvers<WatchMessage>[],
    open: 0,
  };
  const clock = {
    nowMs: () => state.nowMs,
    sleep: (ms: number, signal?: AbortSignal) =>
      new Promise<void>((resolve, reject) => {
        setImmediate(() => {
          if (signal?.aborted) return reject(new Error('aborted'));
          state.nowMs += ms;
          resolve();
        });
      }),
  };
  async function* Watch(request: object) {
    state.requests.push(WatchRequest.create(request));
    if (state.refusal !== undefined) throw state.refusal;
    const stream = Promise.withResolvers<WatchMessage>();
    state.streams.push(stream);
    state.open += 1;
    state.nowMs += state.roundTripMs;
    try {
      yield WatchMessage.create();
      yield await stream.promise;
    } finally {
      state.open -= 1;
    }
  }
  const timed = async (wait: Promise<void>, from = state.nowMs): Promise<number> => {
    await wait;
    return state.nowMs - from;
  };
  return { state, cluster: { clock, watch: { Watch } }, timed };
}

test('a change during a read ends the next wait, and a new watch is open before it returns', async () => {
  const { state, cluster, timed } = setUp();
  using changes = await Changes.open(cluster, { kinds: ['node'] });
  state.streams[0]!.resolve(WatchMessage.create({ events: [{}] }));
  assert.equal(await timed(changes.next()), 50);
  assert.deepEqual([state.streams.length, state.open], [2, 1]);
});

test('without a change the wait ends at the deadline and keeps its watch', async () => {
  const { state, cluster, timed } = setUp();
  using changes = await Changes.open(cluster, { kinds: ['node'] });
  assert.equal(await timed(changes.next(700)), 700);
  assert.equal(await timed(changes.next(Infinity)), WAIT_MS_MAX);
  assert.equal(state.requests.length, 1);
});

test('a slow read is followed by a longer pause', async () => {
  const { state, cluster, timed } = setUp();
  using changes = await Changes.open(cluster, { kinds: ['task'] });
  state.streams[0]!.resolve(WatchMessage.create({ events: [{}] }));
  state.nowMs += 300;
  assert.equal(await timed(changes.next()), 1200);
});

test("a distant manager's delay lengthens no pause, but a busy one's does", async () => {
  for (const [roundTripMs, readMs, pauseMs] of [
    [150, 300, 50],
    [150, 400, 400],
    [1000, 1000, 1600],
  ] as const) {
    const { state, cluster, timed } = setUp();
    state.roundTripMs = roundTripMs;
    using changes = await Changes.open(cluster, { kinds: ['task'] });
    state.streams[0]!.resolve(WatchMessage.create({ events: [{}] }));
    state.nowMs += readMs;
    assert.equal(await timed(changes.next()), pauseMs + roundTripMs);
  }
});

test('an older manager is polled, and is asked for a watch only once', async () => {
  const { state, cluster, timed } = setUp();
  state.refusal = new RpcError(Code.UNIMPLEMENTED, 'unknown service');
  using changes = await Changes.open(cluster, { kinds: ['node'] });
  assert.equal(await timed(changes.next()), POLL_MS);
  assert.equal(await timed(changes.next()), POLL_MS);
  assert.equal(state.requests.length, 1);
});

test('a manager that restarts is polled until it serves a watch again', async () => {
  const { state, cluster, timed } = setUp();
  using changes = await Changes.open(cluster, { kinds: ['node'] });
  state.refusal = new RpcError(Code.UNAVAILABLE, 'this manager is stopping');
  state.streams[0]!.reject(state.refusal);
  assert.equal(await timed(changes.next()), 50);
  state.refusal = undefined;
  assert.equal(await timed(changes.next()), POLL_MS);
  assert.equal(await timed(changes.next()), WAIT_MS_MAX);
});

test('after a demotion the caller reads again, and so learns of it', async () => {
  const { state, cluster, timed } = setUp();
  state.refusal = new RpcError(Code.FAILED_PRECONDITION, 'this node is not a manager');
  using changes = await Changes.open(cluster, { kinds: ['node'] });
  assert.equal(await timed(changes.next()), POLL_MS);
});

test("a watch throws the manager's refusal, and the reason of an aborted signal", async () => {
  const { state, cluster } = setUp();
  const cancel = new AbortController();
  using changes = await Changes.open(cluster, { kinds: ['node'] }, cancel.signal);
  cancel.abort(new Error('Ctrl-C'));
  await assert.rejects(changes.next(), /Ctrl-C/);
  state.refusal = new RpcError(Code.PERMISSION_DENIED, 'not a manager');
  await assert.rejects(Changes.open(cluster, { kinds: ['node'] }), /not a manager/);
});

test('a few services are watched by id, many by kind', async () => {
  const { state, cluster } = setUp();
  const kinds = ['service', 'task', 'node'] as const;
  for (const length of [1, 101]) {
    using _ = await Changes.open(cluster, { kinds, serviceIds: Array(length).fill('s') });
  }
  const [few, many] = state.requests.map(({ entries }) => [
    ...new Set(entries.map(({ kind, filters }) => `${kind}:${filters[0]?.by?.case ?? ''}`)),
  ]);
  assert.deepEqual(few, ['service:id', 'task:serviceId', 'node:']);
  assert.deepEqual(many, ['service:', 'task:', 'node:']);
});
