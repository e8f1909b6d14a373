import assert from 'node:assert/strict';
import { test } from 'node:test';
import { run } from '../../../shared/host/run.ts';
import { batched } from './batched-shell.ts';

test('scripts share sessions, and each gets its own output or failure', async () => {
  let sessions = 0;
  const shell = batched(async (script) => {
    sessions += 1;
    if (sessions === 1) throw new Error('connection lost');
    return run('sh', ['-ec', script], { timeoutMs: 60_000 });
  }, 'web');
  await assert.rejects(shell('true', 'start'), /connection lost/);
  const numbers = Array.from({ length: 40 }, (_, index) => index);
  const [outputs] = await Promise.all([
    Promise.all(numbers.map((number) => shell(`echo ' "$a"'\necho ${number}`, 'print'))),
    assert.rejects(shell('echo no >&2; false; echo later', 'count'), /cannot count on web: no$/),
  ]);
  assert.deepEqual(
    outputs,
    numbers.map((number) => ` "$a"\n${number}`),
  );
  assert.equal(sessions, 3);
});
