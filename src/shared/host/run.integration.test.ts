import assert from 'node:assert/strict';
import { test } from 'node:test';
import { run, RunError, runSync } from './run.ts';

const timeoutMs = 60_000;
const FAILS = ['-c', 'echo out; echo why >&2; exit 3'];
const FAILURE = { failure: 'exit', exitCode: 3, stdout: 'out\n', stderr: 'why', message: 'why' };

test('a program gets its input and variables, and its output or failure is returned', async () => {
  const options = { timeoutMs, input: 'in', env: { ...process.env, WORD: 'put' } };
  const echo = ['-c', 'cat; echo "$WORD"'];
  assert.equal(await run('sh', echo, options), 'input\n');
  assert.equal(runSync('sh', echo, options), 'input\n');
  await assert.rejects(run('sh', FAILS, { timeoutMs, input: 'x'.repeat(1 << 20) }), FAILURE);
  await assert.rejects(Promise.reject(runSync('sh', FAILS, { timeoutMs })), FAILURE);
  await assert.rejects(run('skein-absent', [], { timeoutMs }), { failure: 'missing' });
});

test('a program is stopped by its timeout, its output limit and the signal', async () => {
  const late = { failure: 'timeout', message: 'sleep did not finish within 0.05 s' };
  await assert.rejects(run('sleep', ['600'], { timeoutMs: 50 }), late);
  await assert.rejects(Promise.reject(runSync('sleep', ['600'], { timeoutMs: 50 })), late);
  await assert.rejects(run('yes', [], { timeoutMs, outputBytesMax: 1000 }), RunError);
  const signal = AbortSignal.timeout(50);
  await assert.rejects(run('sleep', ['600'], { timeoutMs, signal }), { name: 'TimeoutError' });
});
