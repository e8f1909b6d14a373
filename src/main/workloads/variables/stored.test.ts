import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StoredVariables } from '../../../shared/wire/gen/variables.ts';
import { VARIABLES_CODEC } from './stored.ts';

test('a record with a reference opens with and without the zero byte of version 0.8', () => {
  const variables = [{ name: 'B', template: '$A' }];
  const record = StoredVariables.create({ stack: 'shop', variables });
  const bytes = VARIABLES_CODEC.encode(record);
  for (const stored of [bytes, Uint8Array.of(0, ...bytes)])
    assert.deepEqual(VARIABLES_CODEC.decode(stored), record);
});
