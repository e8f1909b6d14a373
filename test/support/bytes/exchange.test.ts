import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Corruption, verify } from './exchange.ts';

async function* chunksOf(parts: readonly string[]): AsyncGenerator<Buffer> {
  for (const part of parts) {
    if (part === 'RESET') throw new Error('reset');
    yield Buffer.from(part);
  }
}

const check = (...parts: string[]) => verify(chunksOf(parts), Buffer.from('abcd'));

test('wrong, missing and extra bytes are corruption, but a visible interruption is not', async () => {
  await check('ab', 'cd');
  await assert.rejects(check('ab', 'RESET'), /reset/);
  for (const parts of [['ab', 'cx'], ['ax', 'RESET'], ['abc'], ['abcd', 'e']])
    await assert.rejects(check(...parts), Corruption);
});
