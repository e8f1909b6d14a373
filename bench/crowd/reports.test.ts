import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REAL_TURNS } from '../../src/main/base/kit/turns.ts';
import { UpdateTaskStatusRequest } from '../../src/shared/wire/gen/dispatcher.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { GATHERING } from '../../src/main/orchestration/agent/core/report-gathering.ts';
import { DEFAULT_PLAN } from '../../src/workers/tasks/executors/simulated/plan.ts';
import type { ReportMode } from './messages.ts';
import { Reports } from './reports.ts';

/**
 * Runs two tasks until they reach `desired`, and returns the status messages that each report call
 * carried.
 */
async function callsOf(
  mode: ReportMode,
  desired: TaskState,
  plan = DEFAULT_PLAN,
): Promise<string[]> {
  const calls: string[] = [];
  const done = Promise.withResolvers<void>();
  const reports = new Reports({
    mode,
    seed: 1,
    onCall: () => undefined,
    onState: () => {
      if (reports.tasks.values().every(({ state }) => state === desired)) done.resolve();
    },
  });
  reports.open({
    id: 'session',
    report: async (bytes) => {
      const { updates } = UpdateTaskStatusRequest.decode(bytes);
      calls.push(updates.map(({ status }) => status?.message).join());
    },
  });
  const service = { id: 'web', networkIds: [], ports: [], plan };
  for (const id of ['a', 'b']) reports.want({ id, desired, service, bytes: new Uint8Array() });
  await done.promise;
  return calls;
}

test('batched reports leave out the states that a task passes quickly', async () => {
  assert.deepEqual(await callsOf('batched', TaskState.RUNNING), ['started,started']);
  assert.deepEqual(await callsOf('batched', TaskState.READY), ['prepared,prepared']);
});

test('batched reports include a state in which a task stays for a while', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const ms = 2 * GATHERING.waitMs;
  const calls = callsOf('batched', TaskState.RUNNING, { ...DEFAULT_PLAN, startMs: [ms, ms] });
  t.mock.timers.tick(GATHERING.waitMs);
  await new Promise<void>((resolve) => void REAL_TURNS.soon(resolve));
  t.mock.timers.tick(GATHERING.waitMs);
  assert.deepEqual(await calls, ['starting,starting', 'started,started']);
});

test("a simulated Docker Engine sends each task's newest status in a separate call", async () => {
  assert.deepEqual(await callsOf('engine', TaskState.RUNNING), ['accepted', 'started', 'started']);
});

test('the mode "each" makes one call per state, and "last" one call in total', async () => {
  assert.equal((await callsOf('each', TaskState.RUNNING)).length, 10);
  assert.deepEqual(await callsOf('last', TaskState.RUNNING), ['started,started']);
});
