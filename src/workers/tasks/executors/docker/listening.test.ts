import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listenersIn, listenersOf } from '../../../../shared/host/listening.ts';
import { listenersText } from './readiness.ts';

const TABLE = `  sl  local_address rem_address   st
   0: 0100007F:1F40 00000000:0000 0A
   1: 0B00007F:9C41 00000000:0000 0A
   2: 0200000A:1F41 0100000A:D000 01
   0: ${'0'.repeat(24)}01000000:1F40 ${'0'.repeat(32)}:0000 0A
   1: ${'0'.repeat(32)}:0BB8 ${'0'.repeat(32)}:0000 0A
   2: ${'0'.repeat(16)}FFFF00000100007F:1F40 ${'0'.repeat(32)}:0000 0A
`;

test('[DOC95] a waiting task says what its container listens on', async () => {
  const listeners = listenersIn(TABLE);
  assert.deepEqual(listeners, ['127.0.0.1:8000', '[::1]:8000', '[::]:3000']);
  assert.match(listenersText(8000, listeners), /on 127.0.0.1:8000, \[::1\]:8000 only, and must/);
  assert.match(listenersText(80, listeners), /:3000, so check the route's port/);
  assert.match(listenersText(80, []), /no port/);
  assert.equal(await listenersOf('another-container', process.pid), undefined);
  for (let end = 0; end < TABLE.length; end += 1) {
    assert.ok(listenersIn(TABLE.slice(0, end)).every((each) => listeners.includes(each)));
  }
});
