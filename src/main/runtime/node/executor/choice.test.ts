import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { StoredTask } from '../../../orchestration/agent/tasks.ts';
import { silentLog } from '../../../log.ts';
import { type DetectedEngine, type ExecutorRequest, settleExecutor } from './choice.ts';
import { executorRecordPath, readExecutorHistory } from './record.ts';
import { forgetCluster } from '../leaving.ts';

let stateDir = '';
beforeEach(() => {
  stateDir = mkdtempSync(join(tmpdir(), 'skein-executor-'));
});
afterEach(() => rmSync(stateDir, { recursive: true }));

const ABSENT = {
  socketPath: '/a',
  isThere: false,
  isInstalled: false,
  isNamed: false,
  description: '',
};
const STOPPED = { ...ABSENT, isInstalled: true };
const UP = { ...STOPPED, isThere: true };
const PROCESS = { kind: 'process', stateDir: '/tasks' } as const;

const auto = (engine: DetectedEngine): ExecutorRequest => ({
  kind: 'auto',
  engine,
  pull: 'missing',
});

function task(containerId: string, state: TaskState): StoredTask {
  const status = { state, runtimeStatus: { case: 'container', value: { containerId } } } as const;
  return { id: 't1', bytes: Task.encode(Task.create({ id: 't1', status })) };
}
const container = (state: TaskState = TaskState.RUNNING): StoredTask => task('c0ffee', state);
const process = (state: TaskState = TaskState.RUNNING): StoredTask => task('t1', state);

/** The executor of one start, with its socket if it has one. */
async function start(request: ExecutorRequest, ...tasks: StoredTask[]): Promise<string> {
  mkdirSync(join(stateDir, 'worker'), { recursive: true });
  const history = await readExecutorHistory(stateDir);
  const choice = await settleExecutor(request, { stateDir, history, tasks, log: silentLog });
  return choice?.kind === 'docker' ? `docker ${choice.socketPath}` : (choice?.kind ?? 'none');
}

/** A state directory of a version that kept no record. */
function withoutRecord({ ranProcesses }: { readonly ranProcesses: boolean }): void {
  rmSync(stateDir, { recursive: true });
  mkdirSync(join(stateDir, 'worker'), { recursive: true });
  writeFileSync(join(stateDir, 'worker', 'sealed-tasks.mdb'), '');
  if (ranProcesses) mkdirSync(join(stateDir, 'tasks'));
}

test('[EXC1] a node keeps the executor of its first start, until it leaves', async () => {
  assert.equal(await start(auto(UP)), 'docker /a');
  assert.equal(await start(auto(ABSENT)), 'docker /a');
  assert.equal(await start(undefined), 'none');
  assert.equal(await start(auto(ABSENT)), 'docker /a');
  await forgetCluster(stateDir);
  assert.equal(await start(PROCESS), 'process');
  assert.equal(await start(auto(UP)), 'process');
  assert.equal(await start(auto(ABSENT)), 'process');
  await forgetCluster(stateDir);
  assert.equal(await start(auto(STOPPED)), 'docker /a');
});

test('[EXC1] a node without Docker runs no processes unless it is told to', async () => {
  assert.equal(await start(auto(ABSENT)), 'docker /a');
  await forgetCluster(stateDir);
  assert.equal(await start(undefined), 'none');
  assert.equal(await start(auto(ABSENT)), 'docker /a');
});

test('[EXC1] a node stays with the engine that has its containers', async () => {
  assert.equal(await start(auto(STOPPED)), 'docker /a');
  assert.equal(await start(auto({ ...UP, socketPath: '/b' })), 'docker /b');
  assert.equal(await start(auto(ABSENT)), 'docker /b');
  assert.equal(await start(auto(UP), container()), 'docker /b');
  assert.equal(await start(auto({ ...UP, isNamed: true }), container()), 'docker /a');
});

test('[EXC2] without a record, a node that may have run containers never runs processes', async () => {
  for (const [ranProcesses, engine, tasks, expected] of [
    [false, ABSENT, [], 'docker /a'],
    [false, ABSENT, [container()], 'docker /a'],
    [true, ABSENT, [container(TaskState.FAILED), process()], 'docker /a'],
    [true, STOPPED, [], 'docker /a'],
    [true, UP, [process(TaskState.FAILED)], 'docker /a'],
    [true, UP, [process()], 'process'],
    [true, ABSENT, [], 'process'],
  ] as const) {
    withoutRecord({ ranProcesses });
    assert.equal(await start(auto(engine), ...tasks), expected);
    assert.equal(await start(auto(expected === 'process' ? UP : ABSENT)), expected, 'recorded');
  }
});

test('[EXC2] a damaged record counts as none', async () => {
  await start(auto(UP));
  writeFileSync(executorRecordPath(stateDir), '{"executor":"proc');
  assert.equal(await start(auto(ABSENT)), 'docker /a');
  assert.equal((await readExecutorHistory(stateDir)).record?.executor, 'docker');
});

test('[EXC3] --executor changes the executor only when no task may still run', async () => {
  await start(auto(UP));
  await assert.rejects(start(PROCESS, container()), /from docker to process: 1 of this node's/);
  await assert.rejects(start(undefined, container()), /from docker to none/);
  assert.equal(await start(auto(ABSENT), container()), 'docker /a');
  assert.equal(await start(PROCESS, container(TaskState.SHUTDOWN)), 'process');
  assert.equal(await start(auto(UP)), 'process');
  const docker = { kind: 'engine', engine: UP, pull: 'missing' } as const;
  await assert.rejects(start(docker, process()), /from process to docker/);
  rmSync(executorRecordPath(stateDir));
  assert.equal(await start(docker, process()), 'docker /a');
});
