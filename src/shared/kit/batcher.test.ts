import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { fc } from '../../../test/support/fast-check.ts';
import { Batcher, joinBytes } from './batcher.ts';

test("a turn's items are sent together at its end, without waiting for more", async () => {
  const sent: (readonly string[])[] = [];
  const batcher = new Batcher<string>(100, (items) => void sent.push(items));
  await batcher.add('a', 1);
  await batcher.add('b', 1);
  await turn();
  assert.deepEqual(sent, [['a', 'b']]);
  await batcher.add('c', 1);
  await turn();
  assert.deepEqual(sent, [['a', 'b'], ['c']]);
});

test('a stalled receiver stops its producers after two batches', async () => {
  const resumed = Promise.withResolvers<void>();
  const sizes: number[] = [];
  const batcher = new Batcher<number>(10, async ({ length }) => {
    sizes.push(length);
    await resumed.promise;
  });
  let added = 0;
  const produce = async (): Promise<void> => {
    for (let item = 0; item < 50; item += 1, added += 1) await batcher.add(item, 1);
  };
  const producers = Promise.all([produce(), produce(), produce()]);
  for (let turns = 0; turns < 5; turns += 1) await turn();
  assert.ok(added <= 20, `${added} items were accepted`);
  resumed.resolve();
  await producers;
  await batcher.flush();
  assert.deepEqual(sizes, Array(15).fill(10));
});

test('bytes keep their order, and fill the batches', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(fc.uint8Array({ maxLength: 40, size: 'max' })), async (chunks) => {
      const sent: Uint8Array[] = [];
      const batcher = new Batcher<Uint8Array>(16, (parts) => void sent.push(joinBytes(parts)));
      for (const chunk of chunks) await batcher.addBytes(chunk, (part) => part);
      await batcher.flush();
      assert.deepEqual(Buffer.concat(sent), Buffer.concat(chunks));
      assert.ok(sent.slice(0, -1).every(({ length }) => length === 16));
    }),
  );
});

test('the error of a batch is thrown by the next call', async () => {
  const batcher = new Batcher<string>(100, () => Promise.reject(new Error('gone')));
  await batcher.add('a', 1);
  await turn();
  await assert.rejects(batcher.add('b', 1), /gone/);
  await assert.rejects(batcher.flush(), /gone/);
});
