import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listenersIn, listenersOf, reachablePorts } from './listening.ts';

const TABLE = `  sl  local_address rem_address   st
   0: 0100007F:1F40 00000000:0000 0A
   1: 0B00007F:9C41 00000000:0000 0A
   2: 0200000A:1F41 0100000A:D000 01
   0: ${'0'.repeat(24)}01000000:1F40 ${'0'.repeat(32)}:0000 0A
   1: ${'0'.repeat(32)}:0BB8 ${'0'.repeat(32)}:0000 0A
   2: ${'0'.repeat(16)}FFFF00000100007F:1F40 ${'0'.repeat(32)}:0000 0A
`;

const namesIn = (table: string): string[] =>
  listenersIn(table).map(({ host, port }) => `${host}:${port}`);

test("[DOC95] a container's listeners are read from the kernel's table, also from a part of it", async () => {
  const names = namesIn(TABLE);
  assert.deepEqual(names, ['127.0.0.1:8000', '[::1]:8000', '[::]:3000', '127.0.0.1:8000']);
  for (let end = 0; end < TABLE.length; end += 1)
    assert.ok(namesIn(TABLE.slice(0, end)).every((each) => names.includes(each)));
  assert.equal(await listenersOf('another-container', process.pid), undefined);
});

test('[DOC96] a port on loopback, or only on IPv6, is not reachable', () => {
  const hosts = ['127.0.0.1', '127.0.0.11', '[::1]', '0.0.0.0', '[::]', '10.0.0.2', '[fd00::2]'];
  assert.deepEqual(reachablePorts(hosts.map((host, port) => ({ host, port }))), [3, 4, 5]);
  assert.deepEqual(reachablePorts([{ host: '[::]', port: 80, isV6Only: true }]), []);
});
