/**
 * The CPU time of a manager's whole process for one `ListProblems`, with 10,000 tasks in one service. A figure for
 * calls after a change includes the change itself. The first call loads the code and reads every task.
 *
 *     npm run bench -- problems
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { listProblems } from '../src/shared/client/monitoring/problems.ts';
import { NodeRole } from '../src/shared/wire/gen/types.ts';
import { Swarm } from '../test/support/swarm.ts';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import { Crowd } from './crowd/crowd.ts';
import type { Bench, Session } from './kit/bench.ts';
import { onDisk } from './raft/disk.ts';
import { untilAtRest } from './support/process-stat.ts';
import { SkeinManager } from './support/skein-manager.ts';

const WAIT_MS = 300_000;

async function run(session: Session): Promise<void> {
  const { tasks, workers, calls } = session.pick({
    tiny: { tasks: 20, workers: 2, calls: 2 },
    short: { tasks: 10_000, workers: 50, calls: 50 },
    full: { tasks: 10_000, workers: 50, calls: 300 },
  });
  using undo = new Undo();
  await using stack = new AsyncDisposableStack();
  const directory = mkdtempSync(join(onDisk(), 'skein-bench-problems-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  const listen = { host: '127.0.0.1', port: 0 };
  const manager = await SkeinManager.start({ directory, ...listen, undo, watchTurns: false });
  stack.defer(() => manager.stop());
  const { address, membership, stat } = manager;
  const crowd = stack.use(await Crowd.join({ address, membership, workers, report: 'last' }));
  const { client, control } = stack.use(new Swarm(join(directory, 'control.sock')));

  const affected = async (): Promise<number> =>
    (await listProblems(client)).problems.reduce((sum, problem) => sum + problem.tasks, 0);

  async function measure(name: string, count: number, change?: () => Promise<void>): Promise<void> {
    if (session.size !== 'tiny') await untilAtRest(stat);
    const startSeconds = stat.cpuSeconds();
    for (let call = 0; call < count; call += 1) {
      await change?.();
      await affected();
    }
    const cpuMs = ((stat.cpuSeconds() - startSeconds) * 1000) / count;
    const label = { side: 'skein', metric: 'cpu', unit: 'ms', better: 'less' } as const;
    const goal = count > 1 ? { atMost: 20 } : undefined;
    session.record({ ...label, scenario: `${tasks} tasks, ${name}`, goal }, [cpuMs]);
  }

  const serviceId = await manager.create({ name: 'large', replicas: tasks });
  await until('all tasks run', WAIT_MS, async () => (await manager.running()) === tasks);
  await measure('first call', 1);
  assert.equal(await affected(), 0);
  await measure('healthy', calls);
  await measure('right after a task failed', calls, () => crowd.fail(1));
  await until('the failures are listed', WAIT_MS, async () => (await affected()) > 0);

  const { service } = await control.GetService({ serviceId });
  const { spec } = service ?? assert.fail('the service is gone');
  await manager.remove(serviceId);
  const task = { ...spec.task, placement: { constraints: ['node.labels.missing==yes'] } };
  await control.CreateService({ spec: { ...spec, task } });
  // A pending task is listed as a problem only after a grace period, which is too long for a tiny
  // run.
  if (session.size === 'tiny') return;
  await until('no task has a node', WAIT_MS, async () => (await affected()) === tasks);
  await measure('none has a node', calls);
  let changes = 0;
  await measure('none has a node, right after a node changed', calls, async () => {
    const [node = assert.fail()] = (
      await control.ListNodes({ filters: { roles: [NodeRole.MANAGER] } })
    ).nodes;
    const annotations = { labels: { changes: String((changes += 1)) } };
    const update = { nodeId: node.id, nodeVersion: node.meta.version };
    await control.UpdateNode({ ...update, spec: { ...node.spec, annotations } });
  });
}

export const bench: Bench = { about: "the manager's CPU time for skein problems", run };
