import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { Worker } from 'node:worker_threads';
import { acceptDelegatedRuns } from './delegated-run.ts';

const THREAD = `
  const { parentPort, workerData } = require('node:worker_threads');
  const { delegateRun } = require(workerData);
  const fields = ({ name, failure, exitCode, stderr }) => [name, failure, exitCode, stderr];
  const runs = [
    delegateRun('sh', ['-c', 'cat; echo "$STARTED_BY"'], { timeoutMs: 60000, input: 'by ' }),
    delegateRun('sh', ['-c', 'echo why >&2; exit 3'], { timeoutMs: 60000 }),
    delegateRun('skein-absent', [], { timeoutMs: 60000 }),
    delegateRun('sleep', ['60'], { timeoutMs: 10 }),
  ];
  Promise.all(runs.map((run) => run.catch(fields))).then((all) => parentPort.postMessage(all));
`;
const FAILURES = [
  ['RunError', 'exit', 3, 'why'],
  ['RunError', 'missing', undefined, ''],
  ['RunError', 'timeout', undefined, ''],
];

async function runInThread(): Promise<unknown> {
  const env = { ...process.env, STARTED_BY: 'worker' };
  const workerData = `${import.meta.dirname}/delegated-run.ts`;
  const [results] = await once(new Worker(THREAD, { eval: true, env, workerData }), 'message');
  return results;
}

test("[MSH52] the main thread runs other threads' programs, with the same results", async () => {
  process.env['STARTED_BY'] = 'main';
  assert.deepEqual(await runInThread(), ['by worker\n', ...FAILURES]);
  acceptDelegatedRuns();
  for (const results of await Promise.all([runInThread(), runInThread()]))
    assert.deepEqual(results, ['by main\n', ...FAILURES]);
});
