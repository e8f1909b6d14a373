import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { open } from 'lmdb';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { Random } from '../../../shared/kit/random.ts';
import { checkLmdbFile, LmdbFileError } from './lmdb-file.ts';

/** Writes of many sizes, removals among them, in many transactions. */
async function fill(path: string, random: Random, check: () => void): Promise<void> {
  const options = { encoding: 'binary', overlappingSync: false } as const;
  const root = open<Buffer, string>({ path, maxDbs: 2, ...options });
  const table = root.openDB<Buffer, number>({ name: 'table', encoding: 'binary' });
  for (let i = 0; i < 25; i += 1) {
    await root.batch(() => {
      for (let j = 0; j < 60; j += 1) {
        const key = random.below(900);
        const bytes = random.below(random.below(12) === 0 ? 30_000 : 500);
        if (random.below(3) === 0) void table.remove(key);
        else void table.put(key, Buffer.alloc(bytes, j));
      }
    });
    check();
  }
  await root.close();
}

test('an LMDB file passes the check after each commit, and fails it if it is truncated or its meta page is damaged', async (t) => {
  const seed = TEST_SEED;
  t.diagnostic(`SKEIN_SEED=${seed}`);
  const random = new Random(seed);
  const directory = await mkdtemp(join(tmpdir(), 'skein-lmdb-'));
  const path = join(directory, 'data.mdb');
  try {
    await fill(path, random, () => checkLmdbFile(path));
    const good = await readFile(path);
    const refuses = async (bytes: Uint8Array, what: string): Promise<void> => {
      await writeFile(path, bytes);
      assert.throws(() => checkLmdbFile(path), LmdbFileError, what);
    };
    for (const part of [0.001, 0.1, 0.5]) {
      await refuses(good.subarray(0, good.length * part), `cut to ${part}`);
    }
    const newest = good.readUInt32LE(152) > good.readUInt32LE(4096 + 152) ? 0 : 4096;
    // The magic number, the root of the main tree, the number of the transaction.
    for (const at of [24, newest + 24 + 112, newest + 152]) {
      const changed = Buffer.from(good);
      changed[at]! ^= 1 << random.below(8);
      await refuses(changed, `byte ${at} changed`);
    }
  } finally {
    await rm(directory, { recursive: true });
  }
});
