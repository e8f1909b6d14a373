import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { RESTART_DEFAULT_LABEL } from '../../../shared/model/services/default-restart.ts';
import { JOIN_LABEL } from '../../../shared/model/tasks/host-access.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../shared/wire/gen/types.ts';
import { Bench } from './testing/bench.ts';

const { RUNNING, COMPLETE, FAILED } = TaskState;

/** The stored state of a task that runs, and then exits with 0. */
async function endOf({
  isEngine = true,
  isOlder = false,
  isDefault = true,
  check = 'NONE',
  ranMs = 0,
  restarts = false,
}): Promise<TaskState | undefined> {
  await using bench = await Bench.open();
  const plugins = isEngine ? [] : [{ type: FACTS.runtime, name: 'docker' }];
  const labels = isEngine || isOlder ? {} : { [JOIN_LABEL]: 'true' };
  const register = async (): Promise<string> => {
    bench.clockMs += 10;
    const description = { hostname: 'n1', engine: { plugins, labels } };
    return (await bench.calls.open('n1', 'Session', { description }).next()).sessionId;
  };
  const report = async (sessionId: string, state: TaskState): Promise<void> => {
    const updates = [{ taskId: 't', status: { state } }];
    await bench.calls.ask('n1', 'UpdateTaskStatus', { sessionId, updates });
  };
  const stored = (): TaskState | undefined =>
    bench.store.view((view) => view.tasks.get('t')?.state);
  const written = (): Promise<void> =>
    new Promise((resolve) => {
      const end = bench.store.watch(({ changes }) => {
        if (!changes.some(({ kind }) => kind === 'task')) return;
        end();
        resolve();
      });
    });
  const service = Service.create({
    id: 's',
    spec: {
      annotations: { name: 's', labels: isDefault ? { [RESTART_DEFAULT_LABEL]: 'true' } : {} },
      task: {
        runtime: { case: 'container', value: { healthcheck: { test: [check] } } },
        restart: { condition: RestartPolicyRestartCondition.ON_FAILURE },
      },
    },
  });
  await bench.write((tx) => tx.services.create(service));
  const first = await register();
  await bench.createTask('t', { serviceId: 's' });
  await Promise.all([written(), report(first, RUNNING)]);
  bench.clockMs += ranMs;
  const second = restarts ? await register() : first;
  await Promise.all([written(), report(second, COMPLETE)]);
  const end = stored();
  await report(await register(), COMPLETE);
  await bench.stop(true);
  assert.equal(stored(), end, 'a repeated report changes nothing');
  return end;
}

test('[MNG12] exit code 0 is a failure where a Docker Engine may have stopped a server', async () => {
  assert.equal(await endOf({ ranMs: 50_000 }), COMPLETE);
  for (const doubt of [{ restarts: true }, { check: 'CMD' }, { ranMs: 70_000 }]) {
    assert.equal(await endOf(doubt), FAILED, JSON.stringify(doubt));
    assert.equal(await endOf({ ...doubt, isEngine: false }), COMPLETE);
    assert.equal(await endOf({ ...doubt, isEngine: false, isOlder: true }), FAILED);
    assert.equal(await endOf({ ...doubt, isDefault: false }), COMPLETE);
  }
});
