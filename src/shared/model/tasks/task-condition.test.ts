import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Task } from '../../wire/gen/objects.ts';
import { NodeDescription, NodeStatusState, TaskState } from '../../wire/gen/types.ts';
import { withEngineOutage } from '../nodes/engine-outage.ts';
import { CAUSE_WORDS } from './task-cause.ts';
import { isUp, taskCondition, trafficClass } from './task-condition.ts';

const { PENDING, STARTING, RUNNING, COMPLETE, SHUTDOWN, FAILED, REMOVE } = TaskState;
const { paused, diskFull } = CAUSE_WORDS;
const up = Node.create({ status: { state: NodeStatusState.READY } });
const down = Node.create({ status: { state: NodeStatusState.DOWN } });
const outage = { reason: 'connection refused', isLost: false };
const engineDown = { ...up, description: withEngineOutage(NodeDescription.create({}), outage) };

test('a row and a whole task have the same condition and traffic class', () => {
  const cases = [
    [PENDING, RUNNING, '', undefined, 'starting', 'none', false],
    [STARTING, RUNNING, '', up, 'starting', 'none', false],
    [STARTING, RUNNING, '', down, 'unknown', 'none', false],
    [RUNNING, RUNNING, '', up, 'serving', 'serving', true],
    [RUNNING, RUNNING, paused, up, 'impaired', 'paused', false],
    [RUNNING, RUNNING, diskFull, up, 'impaired', 'paused', false],
    [RUNNING, RUNNING, '', down, 'unknown', 'serving', false],
    [RUNNING, RUNNING, '', engineDown, 'unknown', 'serving', false],
    [RUNNING, COMPLETE, '', up, 'serving', 'none', true],
    [RUNNING, SHUTDOWN, '', up, 'stopping', 'stopping', true],
    [RUNNING, REMOVE, '', down, 'stopping', 'none', false],
    [FAILED, RUNNING, '', down, 'ended', 'none', false],
  ] as const;
  for (const [state, desiredState, err, node, ...expected] of cases) {
    const row = { state, desiredState, err };
    for (const task of [row, Task.create({ desiredState, status: { state, err } })]) {
      const found = [taskCondition(task, node), trafficClass(task), isUp(task, node)];
      assert.deepEqual(found, expected, JSON.stringify(row));
    }
  }
});
