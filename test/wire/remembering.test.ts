/** A codec that remembers its last message, as that of a log line's context does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogContext, SubscribeLogsMessage } from '../../src/shared/wire/gen/logbroker.ts';
import { fc } from '../support/fast-check.ts';

const CONTEXTS = ['', 'a', 'b', 'ab', 'é'].map((taskId) => LogContext.create({ taskId }));

test('every line keeps its context, in any order and when the buffers are reused', async () => {
  const batches = fc.array(fc.array(fc.constantFrom(...CONTEXTS)));
  await fc.assert(
    fc.asyncProperty(batches, async (all) => {
      for (const contexts of all) {
        const lines = SubscribeLogsMessage.create({ messages: contexts.map(() => ({})) }).messages;
        const messages = lines.map((line, at) => ({ ...line, context: contexts[at]! }));
        const bytes = SubscribeLogsMessage.encode({ messages });
        assert.deepEqual(SubscribeLogsMessage.decode(bytes), { messages });
        bytes.fill(0);
      }
    }),
  );
});

test('equal contexts are one object, and their unknown fields are not written again', () => {
  const known = LogContext.encode(LogContext.create({ taskId: 'a' }));
  const bytes = Uint8Array.of(...known, 15 << 3, 1);
  const context = LogContext.decode(bytes);
  assert.equal(LogContext.decode(bytes), context);
  assert.deepEqual(LogContext.encode(context), known);
});
