import assert from 'node:assert/strict';
import { test } from 'node:test';
import { awaitedPause, awaitedTask } from '../../../shared/client/rollout/awaited.ts';
import type { RolloutEvent } from '../../../shared/client/rollout/rollout.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { SlowWaits } from './slow-waits.ts';

const spec = ServiceSpec.create({
  task: { runtime: { case: 'container', value: { healthcheck: { test: ['CMD', 'true'] } } } },
  update: { delay: { seconds: 20 } },
});
const taskIn = (state: TaskState) =>
  Task.create({ slot: 1, serviceAnnotations: { name: 'web' }, status: { state } });
const CHECK = awaitedTask(spec, [taskIn(TaskState.STARTING)]);

function waiting(name: string, awaited: string | undefined, problem = ''): RolloutEvent {
  const counts = { ready: 0, wanted: 1, older: 0, runsChange: false, transitions: [] };
  const progress = { ...counts, outcome: 'waiting', problem, awaited } as const;
  return { type: 'progress', service: { id: name, name }, progress };
}

test('[RLS141] a log names each setting once, when a wait for it has lasted', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const lines: string[] = [];
  {
    using waits = new SlowWaits((text) => lines.push(text));
    const pass = (ms: number, ...events: readonly RolloutEvent[]): void => {
      for (const event of events) waits.take(event);
      t.mock.timers.tick(ms);
    };
    pass(60_000, waiting('web', awaitedTask(spec, [taskIn(TaskState.PREPARING)])));
    pass(4000, waiting('web', CHECK));
    pass(60_000, waiting('web', CHECK, 'it has crashed'));
    assert.deepEqual(lines.splice(0), []);
    pass(3000, waiting('web', CHECK), waiting('api', CHECK));
    pass(3000, waiting('web', CHECK));
    pass(60_000, waiting('web', awaitedPause(spec, false)));
    pass(0, waiting('web', 'it waits (update_config.monitor)'));
  }
  t.mock.timers.tick(60_000);
  assert.deepEqual(lines, [
    '[5s] Waiting for web: web.1 waits for its health check, whose default interval is 30s (healthcheck.interval)\n',
    '[5s] Waiting for web: the update pauses for 20s between tasks (update_config.delay)\n',
  ]);
});
