/** Real out-of-memory kills, each inside a cgroup of this test, become problems. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import { Cluster } from '../support/cluster.ts';
import { MemoryCgroup } from '../support/memory-cgroup.ts';
import { tryRun } from '../support/run.ts';
import { Undo } from '../support/undo.ts';

const skip = process.getuid?.() !== 0 && 'needs root';

const allocate = (mib: number): string => `dd if=/dev/zero of=/dev/null bs=${mib}M count=1`;
const scoreOf = (pid: number): number => Number(readFileSync(`/proc/${pid}/oom_score_adj`, 'utf8'));

test('[OOM3] [OOM4] kills of a worker process and of Skein are listed', { skip }, async () => {
  using undo = new Undo();
  const cgroup = new MemoryCgroup('oom', 512 << 20, undo);
  const cluster = await Cluster.start({ undo, executor: 'process', prefix: cgroup.prefix });
  const { manager } = cluster;
  const task = {
    // The task has joined its memory cgroup before it allocates. With cgroup v1, it joins others first.
    ...cluster.program(
      'sh',
      '-c',
      `until grep -Eq "(^0:|memory):.*$SKEIN_TASK_ID" /proc/$$/cgroup; do sleep 0.1; done; ${allocate(64)}; exec sleep 600`,
    ),
    resources: { limits: { memoryBytes: 16 << 20 } },
  };
  await cluster.createService('php', 1, { task });
  const pid = await cluster.until('the task has survived its worker', async () =>
    cluster
      .programs()
      .values()
      .find((each) => readFileSync(`/proc/${each}/cmdline`, 'utf8') === 'sleep\u0000600\u0000'),
  );
  assert.ok(scoreOf(pid) > scoreOf(manager.pid));

  writeFileSync(`/proc/${manager.pid}/oom_score_adj`, '1000');
  await tryRun('env', ...cgroup.prefix, 'sh', '-c', allocate(512));
  assert.equal((await manager.ended).signal, 'SIGKILL');
  manager.start();
  await cluster.nodeIs('manager', NodeStatusState.READY);

  await cluster.until('both kills are listed', async () => {
    const { problems } = await cluster.client.problems.ListProblems({});
    const listed = problems.filter(({ code }) => code === 'out-of-memory');
    assert.deepEqual(listed.map(({ kind, name }) => `${kind} ${name}`).toSorted(), [
      'node manager',
      'service php',
    ]);
    return true;
  });
  assert.deepEqual([...cluster.programs().values()], [pid]);
});
