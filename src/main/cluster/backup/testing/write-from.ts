/** Keeps the backup that a manager sends. */
import assert from 'node:assert/strict';
import type { BackupPart } from '../../../../shared/wire/gen/operations.ts';
import { writeBackup } from '../backup-file.ts';

export async function writeFrom(parts: AsyncIterable<BackupPart>, path: string): Promise<void> {
  const iterator = parts[Symbol.asyncIterator]();
  const { value: first } = await iterator.next();
  assert.ok(first?.part?.case === 'header');
  async function* pieces(): AsyncIterable<Uint8Array> {
    for (let next = await iterator.next(); next.done !== true; next = await iterator.next()) {
      assert.ok(next.value.part?.case === 'piece');
      yield next.value.part.value;
    }
  }
  await writeBackup(path, { header: first.part.value, pieces: pieces() });
}
