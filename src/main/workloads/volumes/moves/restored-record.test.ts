import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import { realEnv } from '../../../env.ts';
import { createRestoredRecord } from './begin.ts';

test('a restore refuses a new name under which Docker would create no volume', async () => {
  const { store } = openMemoryStore(realEnv);
  const create = (name: string) => store.update((tx) => createRestoredRecord(tx, realEnv, name));
  for (const name of ['a', 'a/b', '{{.Task.Slot}}'])
    await assert.rejects(async () => create(name), /cannot create volume/, name);
  await create('ab');
});
