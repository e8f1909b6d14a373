import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { Replacements } from './replacements.ts';

const { PENDING, STARTING, RUNNING, FAILED, SHUTDOWN } = TaskState;

const task = (state: TaskState, err = '', seconds = 2): Task =>
  Task.create({
    slot: 1,
    serviceAnnotations: { name: 'api' },
    meta: { createdAt: { seconds } },
    desiredState: state > RUNNING ? SHUTDOWN : RUNNING,
    status: { state, err },
  });

test('[SVC125] a drain waits for replacements that start, and names those that cannot', () => {
  const crash = task(FAILED, 'exit 1');
  const cases: [Task[], atMs: number, warning: RegExp][] = [
    [[task(RUNNING)], 63_000, /^$/],
    [[task(PENDING, 'no suitable node')], 70_000, /api.*no suitable node/],
    [[crash, crash, crash, task(STARTING)], 70_000, /exit 1/],
    [[task(STARTING)], 600_000, /still starting/],
  ];
  for (const [tasks, atMs, warning] of cases) {
    const replacements = new Replacements([task(RUNNING, '', 1)]);
    for (const ms of [0, 60_000]) assert.ok(!replacements.observe([task(STARTING)], ms));
    assert.ok(!replacements.observe(tasks, 61_000));
    assert.ok(replacements.observe(tasks, atMs));
    assert.match(
      replacements
        .unready([])
        .map(({ text }) => text)
        .join(),
      warning,
    );
  }
});
