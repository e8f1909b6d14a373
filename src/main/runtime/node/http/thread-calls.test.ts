import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import {
  type CallMessage,
  PART_BYTES,
  type ReplyMessage,
  WINDOW_BYTES,
} from '../../../../shared/lanes/calls.ts';
import type { Sender } from '../../../../shared/lanes/lane.ts';
import { SharedStoreIndex } from '../../../../shared/lanes/store-index.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { LaneCalls } from '../../../../workers/http/lane-calls.ts';
import { type LocalManager, threadCalls } from './thread-calls.ts';

const NOTHING = new Uint8Array();

const sender = <T>(receive: (message: T) => void): Sender<T> => ({
  full: false,
  ready: () => Promise.resolve(),
  send: (message) => (queueMicrotask(() => receive(message)), true),
});

/** Both ends of the lane, in one thread. */
function connect(call: LocalManager['call']) {
  const thread: LaneCalls = new LaneCalls(sender<CallMessage>((message) => main.receive(message)));
  const toThread = sender<ReplyMessage>((message) => {
    assert.ok(message.op !== 'output' || message.bytes.length <= PART_BYTES);
    thread.receive(message);
  });
  const main = threadCalls(
    toThread,
    () => ({ call, storeIndex: () => Promise.resolve(7) }),
    new SharedStoreIndex(),
  );
  return { thread, main };
}

test('[HTTP3] messages of any size arrive whole and in order, before the error that ends them', async () => {
  const messages = [0, PART_BYTES, 10 * WINDOW_BYTES + 1, 1].map((size) => randomBytes(size));
  const { thread } = connect(async ({ write }) => {
    await Promise.all(messages.map(write));
    throw new RpcError(Code.ABORTED, 'over');
  });
  const received: Uint8Array[] = [];
  await assert.rejects(
    async () => {
      for await (const message of thread.call('/stream', NOTHING, {})) received.push(message);
    },
    { code: Code.ABORTED, message: 'over' },
  );
  assert.deepEqual(received, messages);
});

test('[HTTP3] a stream that is not read waits, blocks no other call, and ends with its reader', async () => {
  const size = 1024;
  let written = 0;
  const ended = Promise.withResolvers<void>();
  const { thread } = connect(async ({ write }) => {
    try {
      for (; written < 100_000; written += 1) await write(new Uint8Array(size));
    } finally {
      ended.resolve();
    }
  });
  const stream = thread.call('/stream', NOTHING, {});
  for (const read of [1, 2000]) {
    const before = written;
    for (let count = 0; count < read; count += 1) await stream.next();
    await turn();
    assert.ok(written - before <= read + WINDOW_BYTES / size, `${written} were written`);
    assert.equal(await thread.storeIndex(new AbortController().signal), 7);
  }
  await stream.return();
  await ended.promise;
});

test("[HTTP3] an abort, a timeout and the thread's death each cancel the handler", async () => {
  const aborts: Promise<unknown>[] = [];
  const { thread, main } = connect(async ({ signal }) => {
    aborts.push(once(signal, 'abort'));
    await aborts.at(-1);
  });
  const caller = new AbortController();
  const aborted = thread.call('/a', NOTHING, { signal: caller.signal }).next();
  await assert.rejects(thread.call('/b', NOTHING, { timeoutMs: 1 }).next(), {
    code: Code.DEADLINE_EXCEEDED,
  });
  caller.abort();
  await assert.rejects(aborted, { code: Code.CANCELLED });
  await Promise.all(aborts);
  void thread.call('/c', NOTHING, {}).next();
  await turn();
  await main.abortAll();
  assert.equal((await Promise.all(aborts)).length, 3);
});

test("a client stream's messages are read only as the handler takes them", async () => {
  let produced = 0;
  async function* messages(): AsyncGenerator<Uint8Array> {
    while (produced < 3) yield Uint8Array.of((produced += 1));
  }
  const { thread } = connect(async ({ moreRequests = [], write }) => {
    for await (const [number = 0] of moreRequests) {
      await turn();
      await write(Uint8Array.of(number, produced));
    }
  });
  const echoed = await Array.fromAsync(thread.call('/duplex', NOTHING, { input: messages() }));
  assert.deepEqual(echoed.map(String), ['1,1', '2,2', '3,3']);
});
