import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UpdateTaskStatusRequest } from '../../src/shared/wire/gen/dispatcher.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import type { ReportMode } from './messages.ts';
import { Reports } from './reports.ts';

/** The status messages of each call, until two tasks have reached `desired`. */
async function callsOf(mode: ReportMode, desired: TaskState): Promise<string[]> {
  const calls: string[] = [];
  const done = Promise.withResolvers<void>();
  const reports = new Reports({
    mode,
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
  const service = { id: 'web', networkIds: [], ports: [] };
  for (const id of ['a', 'b']) reports.want({ id, desired, service, bytes: new Uint8Array() });
  await done.promise;
  return calls;
}

test('batched reports have the states that a Skein worker reports', async () => {
  assert.deepEqual(await callsOf('batched', TaskState.RUNNING), [
    'preparing,preparing',
    'starting,starting',
    'started,started',
  ]);
  assert.deepEqual(await callsOf('batched', TaskState.READY), [
    'preparing,preparing',
    'prepared,prepared',
  ]);
});

test('the other modes make a call for each of five states, or one call in all', async () => {
  assert.equal((await callsOf('each', TaskState.RUNNING)).length, 10);
  assert.deepEqual(await callsOf('last', TaskState.RUNNING), ['started,started']);
});
