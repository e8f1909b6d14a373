// Flow control of streams is tested in src/main/runtime/node/http/thread-calls.test.ts.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { Code } from '../rpc/errors.ts';
import { Caller, type Handlers, messageOnly, Responder, threadStopped } from './calls.ts';

type Calls = { run(request: number): number };

function connect(run: Handlers<Calls>['run']) {
  const lane = { isOpen: true };
  const sender = <T>(receive: (message: T) => void) => ({
    send: (message: T) => lane.isOpen && (queueMicrotask(() => receive(message)), true),
  });
  const caller: Caller<Calls> = new Caller(
    sender((message) => responder.receive(message)),
    () => threadStopped('test'),
  );
  const responder = new Responder<Calls>(
    sender((message) => caller.receive(message)),
    { run },
    { failureOf: messageOnly },
  );
  return { caller, lane };
}

function* failingInput(): Generator<Uint8Array> {
  yield new Uint8Array(1);
  throw new Error('unreadable');
}

test('each call gets its own result or error, in any order', async () => {
  const { caller } = connect(async (number) => {
    if (number === 0) throw new RangeError('zero');
    if (number === 1) await turn();
    return number * 2;
  });
  assert.deepEqual(await Promise.all([caller.call('run', 1), caller.call('run', 2)]), [2, 4]);
  await assert.rejects(caller.call('run', 0), { name: 'Error', message: 'zero' });
  assert.equal(caller.size, 0);
});

test('calls fail when the thread ends, and while there is none', async () => {
  const { caller, lane } = connect(() => new Promise(() => {}));
  const stopped = { code: Code.UNAVAILABLE, message: 'the test thread has stopped' };
  const pending = caller.call('run', 1);
  lane.isOpen = false;
  caller.failAll();
  await assert.rejects(pending, stopped);
  await assert.rejects(caller.call('run', 1), stopped);
});

test('with awaitsHandler, a cancelled call and a failed input wait for the handler', async () => {
  let ended = 0;
  const { caller } = connect(async (_, { signal }) => {
    await once(signal, 'abort');
    await turn();
    return (ended += 1);
  });
  const abort = new AbortController();
  const cancelled = caller.call('run', 0, { signal: abort.signal, awaitsHandler: true });
  abort.abort();
  assert.equal(await cancelled, 1);
  const options = { input: failingInput(), inputAhead: 2, awaitsHandler: true };
  await assert.rejects(caller.call('run', 0, options), { message: 'unreadable' });
  assert.equal(ended, 2);
});
