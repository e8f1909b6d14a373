import assert from 'node:assert/strict';
import { mkdtempDisposable, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { isAlive } from '../../../test/support/run.ts';
import { until } from '../../../test/support/until.ts';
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

test('the children of a wrapper script are stopped with it', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-run-'));
  const file = join(directory.path, 'pid');
  const stop = new AbortController();
  const script = ['-c', 'sleep 100 & echo $! >"$0"; wait', file];
  const running = assert.rejects(run('sh', script, { timeoutMs, signal: stop.signal }));
  const pid = await until(
    'the child runs',
    timeoutMs,
    async () => Number(await readFile(file, 'utf8')) || undefined,
  );
  stop.abort();
  await running;
  await until('the child has ended', timeoutMs, () => !isAlive(pid));
});
