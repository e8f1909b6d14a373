/**
 * Stored data and nodes of other versions depend on the numbers and types of `skein.v1`. `pinned.tsv` lists them.
 * `UPDATE=1` adds new rows to it, and never removes or changes one. To remove a field that nothing stores and the last
 * release does not read, reserve its number and delete its row.
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { ENUMS, MESSAGES } from '../../src/shared/wire/gen/descriptor.ts';
import { SERVICES } from '../../src/shared/wire/gen/services.ts';

const TABLE = new URL('pinned.tsv', import.meta.url);
const PACKAGE = 'skein.v1.';

const fields = Object.entries(MESSAGES).flatMap(([message, rows]) =>
  rows.map(([field, , number, type, label]) => [message, field, number, type, label]),
);
const values = Object.entries(ENUMS).flatMap(([name, numbers]) =>
  Object.entries(numbers).map(([key, number]) => [name, key, number]),
);
const calls = Object.values(SERVICES)
  .flatMap((methods) => Object.values(methods))
  .map(({ path, request, response, requestStream, responseStream }) => [
    ...path.split('/').slice(1),
    `${requestStream ? 'stream ' : ''}${request.name}`,
    `${responseStream ? 'stream ' : ''}${response.name}`,
  ]);
const current = new Set(
  [...fields, ...values, ...calls]
    .map((cells) => cells.join('\t'))
    .filter((row) => row.startsWith(PACKAGE))
    .map((row) => row.replaceAll(PACKAGE, '')),
);
const pinned = new Set(readFileSync(TABLE, 'utf8').split('\n').filter(Boolean));

test('every pinned field, enum value and call of skein.v1 keeps its number and type', () => {
  assert.deepEqual([...pinned.difference(current)], []);
});

test('every field, enum value and call of skein.v1 is pinned', () => {
  assert.ok(current.size > 1000);
  if (process.env['UPDATE'] === '1') {
    writeFileSync(TABLE, `${[...pinned.union(current)].toSorted().join('\n')}\n`);
  } else assert.deepEqual([...current.difference(pinned)], [], 'add these rows with UPDATE=1');
});
