import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { AccessCalls } from '../../lanes/access.ts';
import { Caller, messageOnly, PART_BYTES, Responder, WINDOW_BYTES } from '../../lanes/calls.ts';
import type { Access } from '../../model/tasks/task-access.ts';
import { AccessResponse } from '../../wire/gen/access.ts';
import { accessHandler } from './access-host.ts';

const laneTo = <T>(receive: (message: T) => void) => ({
  send(message: T): boolean {
    const copy = structuredClone(message);
    queueMicrotask(() => receive(copy));
    return true;
  },
});

/** The responses to one call, as the main thread gets them. */
async function* responsesOf(access: Access): AsyncGenerator<AccessResponse, void> {
  const caller: Caller<AccessCalls> = new Caller(
    laneTo((message) => responder.receive(message)),
    () => new Error('stopped'),
  );
  const responder = new Responder<AccessCalls>(
    laneTo((message) => caller.receive(message)),
    { access: accessHandler(access) },
    { failureOf: messageOnly },
  );
  for await (const bytes of caller.stream('access', { kind: 'Exec', start: new Uint8Array() }))
    yield AccessResponse.decode(bytes);
}

const textOf = ({ data, errorData, exitCode }: AccessResponse): string =>
  `${Buffer.from(data).toString()}|${Buffer.from(errorData).toString()}|${exitCode}`;

test('[ACC15] waiting output is joined, keeps its order, and arrives before an error', async () => {
  const responses = responsesOf(async function* () {
    yield* ['a', 'b'].map((text) => ({ data: Buffer.from(text) }));
    yield* ['c', 'd'].map((text) => ({ errorData: Buffer.from(text) }));
    yield* [{ data: Buffer.from('e') }, { isDirectory: false }, { exited: true, exitCode: 3 }];
    throw new Error('broken');
  });
  const found: string[] = [];
  await assert.rejects(async () => {
    for await (const response of responses) found.push(textOf(response));
  }, /broken/);
  assert.deepEqual(found, ['ab||0', '|cd|0', 'e||0', '||0', '||3']);
});

test('[ACC15] one byte of output does not wait for more', async () => {
  const responses = responsesOf(async function* ({ signal }) {
    yield { data: Buffer.from('$') };
    await once(signal, 'abort');
  });
  const { value } = await responses.next();
  assert.equal(value && textOf(value), '$||0');
  await responses.return();
});

test('[ACC3] a thread reads little ahead of a stalled caller, and stops when it hangs up', async () => {
  let produced = 0;
  const ended = Promise.withResolvers<void>();
  const responses = responsesOf(async function* () {
    try {
      for (; ; produced += 1000) yield { data: new Uint8Array(1000) };
    } finally {
      ended.resolve();
    }
  });
  await responses.next();
  for (let turns = 0; turns < 20; turns += 1) await turn();
  assert.ok(produced <= WINDOW_BYTES + 3 * PART_BYTES, `${produced} bytes were read`);
  await responses.return();
  await ended.promise;
});
