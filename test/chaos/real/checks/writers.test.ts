import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Writer } from '../writers/project.ts';
import { blindTo, harmsOf, type Reading } from './writers.ts';

const FILE: Writer = { name: 'file', place: 'file' };
const CONTAINER: Writer = { name: 'queue', place: 'container' };
const MARKS = ['mark-1', 'mark-2'];
const EMPTY = { state: [], saved: [], own: [] };
const NEW = { renews: () => true };

const reading = (writer: Writer, changes: Partial<Reading> = {}): Reading[] => [
  { writer, host: 'h1', state: MARKS, saved: MARKS, own: MARKS, ...changes },
];

test('data must survive on any host, and unsaved data unless its program is killed', () => {
  const before = reading(FILE, { saved: ['mark-1'] });
  const after = reading(FILE, { host: 'h2', state: ['mark-1'], own: [] });
  assert.deepEqual(harmsOf(before, after, {}), ['file on h2 has lost mark-2']);
  assert.deepEqual(harmsOf(before, after, { isAbrupt: true }), []);
});

test("a container's files must survive on the same host, and must not reach a new container", () => {
  const before = reading(CONTAINER);
  assert.match(String(harmsOf(before, reading(CONTAINER, EMPTY), {})), /lost its container's/);
  assert.deepEqual(harmsOf(before, reading(CONTAINER, { ...EMPTY, host: 'h2' }), {}), []);
  assert.deepEqual(harmsOf(before, reading(CONTAINER, EMPTY), NEW), []);
  assert.deepEqual(harmsOf(before, before, NEW), ['queue on h1 has not got a new container']);
});

test('a restore must bring back exactly the data of its backup', () => {
  const event = { ...NEW, backup: reading(FILE, { saved: ['mark-1'] }) };
  const harmsWith = (state: string[]): string[] =>
    harmsOf(reading(FILE), reading(FILE, { state, own: [] }), event);
  assert.deepEqual(harmsWith(['mark-1']), []);
  assert.deepEqual(harmsWith(MARKS), ['file on h1 is not restored: it has mark-2']);
  assert.deepEqual(harmsWith([]), ['file on h1 has lost mark-1']);
});

test('each replica must see a write', () => {
  const replicas = [...reading(FILE), ...reading(FILE, { ...EMPTY, host: 'h2' })];
  assert.match(blindTo('mark-2', replicas).join('\n'), /^file on h2 does not see mark-2[^\n]*$/);
});
