import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { ListNodesResponse, ListTasksResponse } from '../../../shared/wire/gen/control.ts';
import { NodeFailures } from './node-failures.ts';

const task = (id: string, slot: number, nodeId: string, state: TaskState = TaskState.RUNNING) =>
  Task.create({ id, slot, nodeId, serviceAnnotations: { name: 'web' }, status: { state } });

function watch() {
  const cluster = { tasks: [task('a', 1, '1'), task('b', 2, '2'), task('g', 0, '1')], calls: 0 };
  const nodes = ['1', '2'].map((id) => Node.create({ id, description: { hostname: `w${id}` } }));
  const failures = new NodeFailures({
    control: {
      ListNodes: () => Promise.resolve(ListNodesResponse.create({ nodes })),
      ListTasks: () => {
        cluster.calls += 1;
        return Promise.resolve(ListTasksResponse.create({ tasks: cluster.tasks }));
      },
    },
    skein: 'skein',
    restart: 'skein up',
    logFileOf: (name) => `${name}.log`,
  });
  const observe = async (isUp: boolean): Promise<string> => {
    const workers = isUp
      ? { running: ['w1', 'w2'], exited: [] }
      : { running: ['w2'], exited: ['w1'] };
    return (await failures.observe(workers)).join('\n');
  };
  return { cluster, observe };
}

test('an exit, each move and the return are reported once', async () => {
  const { cluster, observe } = watch();
  assert.deepEqual([await observe(true), cluster.calls], ['', 0]);
  assert.match(
    await observe(false),
    /^w1 has exited.* w1\.log\n.* replaces web\.1 .*\n.*: skein up$/,
  );
  cluster.tasks = [task('c', 1, '2', TaskState.STARTING)];
  assert.equal(await observe(false), '');
  cluster.tasks = [task('c', 1, '2')];
  assert.equal(await observe(false), 'web.1 has moved from w1 to w2');
  assert.match(await observe(true), /^w1 is starting again.*skein rebalance$/);
  assert.equal(await observe(true), '');
});

test('a node that returns in time keeps its tasks', async () => {
  const { cluster, observe } = watch();
  await observe(false);
  assert.doesNotMatch(await observe(true), /moved/);
  cluster.tasks = [task('c', 1, '2')];
  assert.equal(await observe(true), '');
});
