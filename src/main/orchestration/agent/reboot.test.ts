import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { CAUSE_WORDS } from '../../../shared/model/tasks/task-cause.ts';
import { Config, Task } from '../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../shared/wire/gen/specs.ts';
import {
  MountType,
  RestartPolicyRestartCondition,
  TaskState,
  TaskStatus,
} from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { silentLog } from '../../log.ts';
import { Reboot } from './reboot.ts';
import { ResumeFile } from './resume-file.ts';
import { MemoryTasks } from './testing/memory-tasks.ts';

const { ON_FAILURE, NONE } = RestartPolicyRestartCondition;
const CONFIG = Config.create({ id: 'c1', spec: { data: Buffer.from('listen 80') } });

const taskOf = (
  id: string,
  value: Init<ContainerSpec> = {},
  condition: RestartPolicyRestartCondition = ON_FAILURE,
): Task =>
  Task.create({
    id,
    slot: 1,
    serviceAnnotations: { name: id },
    desiredState: TaskState.RUNNING,
    status: { state: TaskState.RUNNING },
    spec: { runtime: { case: 'container', value }, restart: { condition } },
  });

async function rebooted(tasks: readonly Task[]) {
  const database = new MemoryTasks();
  await database.assign(tasks);
  const timers = new Set<() => void>();
  const warnings: object[] = [];
  const reboot = new Reboot({
    database,
    file: { hasRebooted: true, config: (id) => (id === CONFIG.id ? CONFIG : undefined) },
    turns: {
      after: (_, run) => {
        timers.add(run);
        return () => void timers.delete(run);
      },
    },
    log: { ...silentLog, warn: (fields) => void warnings.push(fields) },
  });
  reboot.start();
  return { reboot, database, warnings, timeOut: () => timers.forEach((run) => run()) };
}

test('[AGT40] without a leader a task starts again, with its saved configs', async () => {
  const mounts = [
    { type: MountType.BIND, source: '/srv', readonly: true },
    { type: MountType.TMPFS },
  ];
  const { reboot, timeOut } = await rebooted([
    taskOf('web', { mounts, configs: [{ configId: 'c1' }] }),
  ]);
  const decision = reboot.decide('web');
  assert.deepEqual(reboot.stoppedTasks(), ['web.1 (about to start again after a reboot)']);
  timeOut();
  assert.deepEqual(await decision, { resumes: true, configs: [Config.encode(CONFIG)] });
  assert.deepEqual(reboot.stoppedTasks(), []);
});

test('[AGT40] after a reboot, a node starts no task by itself once a leader has responded', async () => {
  const { reboot } = await rebooted([taskOf('web')]);
  const decision = reboot.decide('web');
  reboot.cancel();
  assert.deepEqual(await decision, { resumes: false });
});

test('[AGT40] the tasks that do not start again are named with the cause', async () => {
  const tasks = [
    taskOf('a', { secrets: [{ secretId: 's1' }] }),
    taskOf('b', { mounts: [{ type: MountType.VOLUME, source: 'data' }] }),
    taskOf('c', { mounts: [{ type: MountType.BIND, source: '/srv' }] }),
    taskOf('d', { configs: [{ configId: 'c2' }] }),
    taskOf('e', {}, NONE),
    { ...taskOf('f'), jobIteration: { index: 0 }, desiredState: TaskState.COMPLETE },
    { ...taskOf('replaced'), desiredState: TaskState.SHUTDOWN },
  ];
  const { reboot, database, warnings, timeOut } = await rebooted(tasks);
  const status = TaskStatus.create({ state: TaskState.FAILED, err: CAUSE_WORDS.hostRestart });
  for (const { id } of tasks) {
    assert.deepEqual(await reboot.decide(id), { resumes: false });
    await database.setStatuses([{ taskId: id, status }]);
  }
  timeOut();
  assert.deepEqual(reboot.stoppedTasks(), [
    'a.1 (not started after a reboot because it needs a secret)',
    'b.1 (not started after a reboot because it needs a volume)',
    'c.1 (not started after a reboot because it has a writable bind mount)',
    'd.1 (not started after a reboot because its config was not saved)',
    'e.1 (not started after a reboot because its restart condition is none)',
    'f.1 (not started after a reboot because it is a job)',
  ]);
  assert.equal(warnings.length, 6);
  assert.deepEqual(warnings[0], { task: 'a.1', taskId: 'a', reason: 'it needs a secret' });
});

test('[AGT41] the boot and the configs are remembered until a manager sends assignments', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-resume-'));
  const options = { directory: directory.path, key: randomBytes(32), log: silentLog };
  const run = async (bootId: string, assigned?: readonly Config[]) => {
    const file = await ResumeFile.open({ ...options, bootId });
    const found = [file.hasRebooted, Buffer.from(file.config('c1')?.spec.data ?? []).toString()];
    if (assigned !== undefined) file.save(assigned);
    await file.close();
    return found;
  };
  assert.deepEqual(await run('first', [CONFIG]), [false, '']);
  assert.deepEqual(await run('second'), [true, 'listen 80']);
  assert.deepEqual(await run('second', [CONFIG]), [true, 'listen 80']);
  assert.deepEqual(await run('second', []), [false, 'listen 80']);
  assert.deepEqual(await run('third'), [true, '']);
  await writeFile(join(directory.path, 'resume.bin'), 'damaged');
  assert.deepEqual(await run('third'), [false, '']);
});
