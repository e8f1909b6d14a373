/** The problems of services, under the real controllers in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../../test/support/long.ts';
import { TEST_SEED } from '../../../../../test/support/seed.ts';
import { RESTART_DEFAULT_LABEL } from '../../../../shared/model/services/default-restart.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { withCause } from '../../../../shared/model/services/rollback-cause.ts';
import { SCHEDULE_LABEL } from '../../../../shared/model/services/schedule.ts';
import { stoppedSpec } from '../../../../shared/model/stopped.ts';
import { durationOf, millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { DOCKER_LABEL } from '../../../../shared/stack/labels.ts';
import { StoredRelease } from '../../../../shared/wire/gen/releases.ts';
import { digestsOf } from '../../../workloads/releases/snapshot.ts';
import { RELEASE, releaseKey } from '../../../workloads/releases/stored.ts';
import type { Problem } from '../../../../shared/wire/gen/problems.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  ContainerStatus,
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
  UpdateStatus,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { desiredAndCompleted } from '../../../orchestration/leader/services/core/counts.ts';
import { Fleet } from '../../../orchestration/leader/services/testing/fleet.ts';
import { DownNodes } from '../nodes/nodes.ts';
import { labContext } from '../testing/context.ts';
import { ProblemTracker } from '../tracker.ts';
import { ServiceProblems } from './source.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { withServiceLabel } from '../../../../shared/model/services/job-runs.ts';

const { ANY, NONE, ON_FAILURE } = RestartPolicyRestartCondition;
const { ACTIVE, DRAIN } = NodeSpecAvailability;

const replicas = (count: number): Init<ServiceSpec> => ({
  mode: { case: 'replicated', value: { replicas: BigInt(count) } },
});
const GLOBAL: Init<ServiceSpec> = { mode: { case: 'global', value: {} } };
const JOB: Init<ServiceSpec> = {
  mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
};

const briefOf = (problems: readonly Problem[]): string =>
  problems
    .map(({ code, name }) => `${code} ${name}`)
    .toSorted()
    .join(', ');

class Watched extends Fleet {
  /** Each different list that a subscriber has received. */
  readonly seen: string[] = [];
  problems: readonly Problem[] = [];
  /** The longest time from a problem's first evidence to its latest, which an alert compares with its delay. */
  evidenceMs = 0;

  constructor(seed = 1n) {
    super(seed);
    this.time.turns.every(500, () => {
      for (const { since, lastSeen } of this.problems) {
        const lastMs = lastSeen === undefined ? this.env.nowMs() : millisOf(lastSeen);
        this.evidenceMs = Math.max(this.evidenceMs, lastMs - millisOf(since));
      }
    });
    this.#newTracker().subscribe(({ problems, warnings }) => {
      this.problems = problems;
      const brief = [briefOf(problems), ...warnings].join('; ');
      if (brief !== this.seen.at(-1)) this.seen.push(brief);
    });
  }

  #newTracker(): ProblemTracker {
    const context = labContext(this);
    return new ProblemTracker(context, [new ServiceProblems(context), new DownNodes(context)]);
  }

  get only(): Problem {
    assert.equal(this.problems.length, 1, briefOf(this.problems));
    return this.problems[0] ?? assert.fail();
  }

  async deploy(image: string, spec: Init<ServiceSpec>, ms: number, name?: string): Promise<void> {
    const applied = this.apply(image, spec, name);
    await this.pass(ms);
    await applied;
  }

  /** What a manager lists that has just started. */
  async fromScratch(): Promise<readonly Problem[]> {
    using tracker = this.#newTracker();
    const list = tracker.list();
    await this.pass(50);
    return (await list).problems;
  }

  async report(state: TaskState, err: string): Promise<void> {
    const [id = ''] = this.wanted;
    const now = timestampOf(this.env.nowMs());
    await this.write((tx) => {
      const status = tx.tasks.get(id)?.status() ?? assert.fail('no task');
      tx.tasks.patch(id, { status: { ...status, state, err, timestamp: now, appliedAt: now } });
    });
    await this.pass(1000);
  }

  /** Returns when the replacement serves. */
  async crash(): Promise<void> {
    await this.report(TaskState.FAILED, 'task: non-zero exit (1)');
    while (this.running() === 0) await this.pass(100);
    await this.pass(1000);
  }

  async timeOut(id: string): Promise<void> {
    await this.write((tx) => {
      const node = tx.nodes.get(id) ?? assert.fail(id);
      const status = { ...node.status, state: NodeStatusState.DOWN, message: NODE_MESSAGE.lost };
      tx.nodes.update({ ...node, status });
    });
  }
}

test('[PRB1] deploys, scaling, a drain, completed jobs and stopped services are no problem', async () => {
  const fleet = new Watched();
  await fleet.deploy('late 40000', replicas(3), 60_000);
  await fleet.deploy('late 20000', replicas(3), 90_000);
  const update = { order: UpdateConfigUpdateOrder.START_FIRST };
  await fleet.deploy('v3', { ...replicas(5), update }, 30_000);
  fleet.setNode('n1', NodeStatusState.READY, DRAIN);
  await fleet.pass(5000);
  fleet.setNode('n1', NodeStatusState.DOWN, DRAIN);
  await fleet.deploy('v3', replicas(0), 5000);
  await fleet.deploy('done 100', JOB, 5000, 'job');
  const once = { restart: { condition: ON_FAILURE } };
  await fleet.deploy('done 100', { ...replicas(1), task: once }, 5000, 'once');
  const periodic = { restart: { condition: ANY, delay: durationOf(900_000) } };
  await fleet.deploy('done 100', { ...replicas(1), task: periodic }, 5000, 'periodic');
  await fleet.deploy('agent', GLOBAL, 5000, 'agent');
  await fleet.write((tx) => {
    const service = tx.services.get('agent') ?? assert.fail();
    tx.services.update({ ...service, spec: stoppedSpec(service.spec) });
  });
  await fleet.pass(1_000_000);
  assert.deepEqual(fleet.seen, ['']);
});

for (const [image, limit] of [
  ['crash 100', 5],
  ['crash 45000', 5],
  ['crash 20000', 1],
  ['crash 20000', 2],
  ['done 2000', 5],
] as const) {
  test(`[PRB16] "${image}" with a history of ${limit} is one problem until it is fixed`, async () => {
    const fleet = new Watched();
    await fleet.pass(10);
    await fleet.write((tx) => {
      const cluster = tx.clusters.get('cluster') ?? assert.fail();
      const orchestration = { ...cluster.spec.orchestration, taskHistoryRetentionLimit: limit };
      tx.clusters.update({ ...cluster, spec: { ...cluster.spec, orchestration } });
    });
    await fleet.deploy(image, replicas(2), 100_000);
    const { since } = fleet.only;
    const begun = fleet.seen.length - 1;
    assert.ok(begun <= 3, 'it ends at most once, after the first crash');
    fleet.begin();
    await fleet.pass(200_000);
    assert.deepEqual([fleet.only.since, fleet.only.tasks], [since, 2]);
    await fleet.deploy('fixed', { ...replicas(2), update: { parallelism: 0 } }, 10_000);
    assert.deepEqual(fleet.seen.slice(begun), ['crashing web', '']);
  });
}

for (const [err, code] of [
  ['task: non-zero exit (1)', 'crashing'],
  ['task: non-zero exit (137): out of memory', 'out-of-memory'],
  ['dockerexec: unhealthy container', 'unhealthy'],
  ['task: non-zero exit (143): dockerexec: unhealthy container', 'unhealthy'],
] as const) {
  test(`[PRB2] [RLS36] one failure with "${err}" is ${code} until the next task serves, and names its release`, async () => {
    const fleet = new Watched();
    const annotations = { name: 'web', labels: { [DOCKER_LABEL]: 'shop' } };
    await fleet.deploy('app', { ...replicas(1), annotations }, 100_000);
    await fleet.report(TaskState.FAILED, err);
    const { reason, command } = fleet.only;
    assert.deepEqual([reason, command], [err, 'skein logs --previous web']);
    for (const number of [1, 2]) {
      const release = {
        stack: 'shop',
        number,
        outcome: 'succeeded',
        restorable: true,
        changed: ['web'],
      };
      await fleet.write((tx) => {
        const digests = number === 2 ? digestsOf(tx, 'shop') : { digest: 'earlier' };
        const stored = StoredRelease.create({ release, ...digests });
        RELEASE.put(tx, fleet.env.newId, stored, releaseKey(release));
      });
    }
    await fleet.pass(1000);
    assert.equal(
      fleet.only.reason,
      `${err}; release 2 is running, and "skein stack rollback shop 1" goes back`,
    );
    await fleet.pass(5000);
    assert.deepEqual(fleet.seen, ['', `${code} web`, '']);
  });
}

const URGENT_MS = 30_000;

test('[PRB18] one crash, or three within ten seconds, do not reach the delay of an alert', async () => {
  for (const crashes of [1, 3]) {
    const fleet = new Watched();
    const task = { restart: { condition: ANY, delay: durationOf(2000) } };
    await fleet.deploy('app', { ...replicas(1), task }, 100_000);
    await fleet.report(TaskState.FAILED, CAUSE_WORDS.hostRestart);
    for (let crash = 0; crash < crashes; crash += 1) await fleet.crash();
    assert.equal(fleet.problems.length, crashes === 1 ? 0 : 1);
    assert.deepEqual(await fleet.fromScratch(), fleet.problems);
    await fleet.pass(15_000);
    await fleet.report(TaskState.RUNNING, '');
    await fleet.pass(600_000);
    assert.deepEqual(fleet.problems, []);
    assert.ok(fleet.evidenceMs > 0 && fleet.evidenceMs < URGENT_MS, `${fleet.evidenceMs} ms`);
  }
});

test('[PRB18] a fast crash loop, and a replacement that does not serve, reach the delay of an alert within a minute', async () => {
  const loop = new Watched();
  await loop.deploy('crash 100', replicas(1), 45_000);
  const slow = new Watched();
  await slow.deploy('late 60000', replicas(1), 100_000);
  await slow.report(TaskState.FAILED, 'exit 1');
  await slow.pass(45_000);
  assert.equal(slow.only.lastSeen, undefined);
  for (const { evidenceMs } of [loop, slow]) assert.ok(evidenceMs >= URGENT_MS, `${evidenceMs} ms`);
});

test('[PRB16] [PRB18] a crash continues the problem of one in the last hour, on every manager', async () => {
  for (const minutes of [20, 59, 61]) {
    const fleet = new Watched();
    await fleet.deploy('app', replicas(1), 100_000);
    const firstMs = fleet.env.nowMs();
    await fleet.crash();
    await fleet.pass(minutes * 60_000);
    assert.ok(fleet.problems.length === 0 && fleet.evidenceMs < URGENT_MS);
    await fleet.crash();
    assert.deepEqual(await fleet.fromScratch(), fleet.problems);
    assert.equal(fleet.evidenceMs >= URGENT_MS, minutes < 60);
    if (minutes > 60) continue;
    const { since, lastSeen } = fleet.only;
    assert.ok(Math.abs(millisOf(since) - firstMs) < 1000);
    await fleet.pass(590_000);
    assert.deepEqual(fleet.only.lastSeen, lastSeen);
    await fleet.pass(20_000);
    assert.deepEqual(fleet.problems, []);
  }
});

test('[PRB2] crashes that have ended are not listed again by a later status or deploy', async () => {
  for (const order of [UpdateConfigUpdateOrder.START_FIRST, UpdateConfigUpdateOrder.STOP_FIRST]) {
    for (const crashes of [1, 2]) {
      const fleet = new Watched();
      const update = { order, failureAction: UpdateConfigFailureAction.ROLLBACK };
      await fleet.deploy('app', { ...replicas(1), update }, 100_000);
      for (let crash = 0; crash < crashes; crash += 1) await fleet.crash();
      await fleet.pass(90_000);
      const ended = fleet.seen.length - 1;
      await fleet.report(TaskState.RUNNING, '');
      await fleet.deploy('reject', { ...replicas(1), update }, 20_000);
      await fleet.deploy('late 5000', { ...replicas(1), update }, 60_000);
      assert.doesNotMatch(fleet.seen.slice(ended).join(), /crashing/, `${order}, ${crashes}`);
    }
  }
});

for (const maxAttempts of [0, 4]) {
  test(`[PRB2] [HIST1] drains do not bring back crashes that fill the history, with max_attempts ${maxAttempts}`, async () => {
    const fleet = new Watched();
    const task = { restart: { condition: ANY, maxAttempts } };
    await fleet.deploy('app', { ...replicas(1), task }, 100_000);
    for (let crash = 0; crash < 4; crash += 1) await fleet.crash();
    await fleet.pass(300_000);
    const ended = fleet.seen.length - 1;
    for (let drain = 0; drain < 3; drain += 1) {
      const nodeId = fleet.store.view((view) => view.tasks.get(fleet.wanted[0] ?? '')?.nodeId);
      fleet.setNode(nodeId ?? assert.fail(), NodeStatusState.READY, DRAIN);
      await fleet.pass(10_000);
      assert.deepEqual(await fleet.fromScratch(), []);
      fleet.setNode(nodeId ?? assert.fail(), NodeStatusState.READY, ACTIVE);
      await fleet.pass(60_000);
    }
    assert.deepEqual(fleet.seen.slice(ended), ['']);
    await fleet.report(TaskState.FAILED, 'exit 1');
    await fleet.pass(10_000);
    assert.equal(fleet.running(), maxAttempts === 0 ? 1 : 0, 'the attempts still count');
    if (maxAttempts === 0) assert.deepEqual(await fleet.fromScratch(), [], 'one crash is no loop');
  });
}

test('[PRB7] a task that is not replaced is stopped since its drain, also while it still runs', async () => {
  const fleet = new Watched();
  await fleet.deploy('app', { ...replicas(1), task: { restart: { condition: NONE } } }, 200_000);
  fleet.stops = false;
  const drainMs = fleet.env.nowMs();
  for (const id of ['n1', 'n2', 'n3']) fleet.setNode(id, NodeStatusState.READY, DRAIN);
  await fleet.pass(5000);
  assert.ok(Math.abs(millisOf(fleet.only.since) - drainMs) < 1000);
  assert.deepEqual(await fleet.fromScratch(), fleet.problems);
});

test('[PRB2] rejected tasks are one problem through their retries, and none once one is prepared', async () => {
  const fleet = new Watched();
  await fleet.deploy('app', replicas(1), 2000);
  await fleet.report(TaskState.REJECTED, 'No such image: app');
  assert.match(fleet.only.reason, /^No such image: app \(retrying after/);
  await fleet.pass(10_000);
  fleet.rejects = () => true;
  await fleet.deploy('other', replicas(1), 200_000, 'other');
  fleet.rejects = () => false;
  await fleet.pass(70_000);
  assert.deepEqual(fleet.seen, ['', 'image web', '', 'rejected other', '']);
});

test('[PRB2] a task that is not restarted stays a problem', async () => {
  const fleet = new Watched();
  const spec = { ...replicas(1), task: { restart: { condition: NONE } } };
  await fleet.deploy('app', spec, 2000);
  await fleet.report(TaskState.FAILED, 'exit 3');
  await fleet.pass(700_000);
  assert.equal(fleet.only.reason, 'exit 3; the restart policy allows no further attempt');
  await fleet.deploy('v2', spec, 20_000);
  for (const id of ['n1', 'n2', 'n3']) fleet.setNode(id, NodeStatusState.READY, DRAIN);
  await fleet.pass(5000);
  assert.deepEqual(fleet.seen, ['', 'crashing web', '', 'stopped web']);
});

test('[PRB3] [PRB7] tasks without a node have the diagnosis, and the same start on every manager', async () => {
  const fleet = new Watched();
  fleet.roomPerNode = 0;
  const task = { placement: { constraints: ['node.labels.pci==yes'] } };
  const startMs = fleet.env.nowMs();
  await fleet.deploy('app', { ...replicas(3), task }, 4000);
  assert.deepEqual(fleet.seen, ['']);
  await fleet.pass(60_000);
  const { code, cause, tasks, command, since } = fleet.only;
  assert.deepEqual(
    [code, cause, tasks, command],
    ['unplaced', 'constraint-unmet', 3, 'skein node update --label-add pci=yes NODE'],
  );
  assert.ok(millisOf(since) - startMs < 1000);
  assert.deepEqual(await fleet.fromScratch(), fleet.problems);
  await fleet.deploy('app', { ...GLOBAL, task }, 1000, 'agent');
  await fleet.write((tx) => tx.services.remove('web'));
  await fleet.pass(1000);
  assert.match(fleet.only.reason, /the global service has no task/);
});

test('[SVC122] a task that a drain cannot move is a problem until the drain ends', async () => {
  const fleet = new Watched();
  const annotations = { labels: { 'com.skein.defaults': 'compose' } };
  await fleet.deploy('app', { ...replicas(1), annotations }, 5000);
  const nodeId = fleet.store.head((view) => view.tasks.byService('web'))[0]?.nodeId ?? '';
  fleet.addNode('spare');
  fleet.rejects = (row) => row.nodeId !== nodeId;
  fleet.setNode(nodeId, NodeStatusState.READY, DRAIN);
  await fleet.pass(120_000);
  assert.match(
    fleet.only.reason,
    /^a task keeps running on the drained node .* the new task ended/,
  );
  assert.match(fleet.only.command, /--availability active/);
  fleet.setNode(nodeId, NodeStatusState.READY, ACTIVE);
  await fleet.pass(10_000);
  assert.deepEqual(fleet.seen, ['', 'move-failed web', '']);
});

test('[PRB3] a task that does not become healthy, or has an error, waits', async () => {
  const fleet = new Watched();
  await fleet.deploy('late 700000', replicas(1), 590_000);
  assert.deepEqual(fleet.seen, ['']);
  await fleet.pass(20_000);
  assert.match(fleet.only.reason, /not healthy yet/);
  await fleet.pass(100_000);
  await fleet.report(TaskState.RUNNING, 'does not listen on port 80');
  assert.deepEqual(fleet.seen, ['', 'waiting web', '']);
  await fleet.pass(31_000);
  assert.equal(fleet.only.reason, 'does not listen on port 80');
});

test('[PRB3] [PRB5] a failed job is a problem, and so is the service that waits for it', async () => {
  const fleet = new Watched();
  const job = { ...JOB, task: { restart: { condition: NONE } } };
  const annotations = { labels: { 'com.skein.depends-on.migrate': 'completed' } };
  await fleet.deploy('crash 120000', job, 1000, 'migrate');
  await fleet.deploy('app', { ...replicas(1), annotations }, 110_000);
  assert.deepEqual(fleet.seen, ['']);
  await fleet.pass(30_000);
  assert.equal(briefOf(fleet.problems), 'job-failed migrate, waiting web');
  await fleet.deploy('done 100', job, 10_000, 'migrate');
  assert.deepEqual(fleet.problems, []);
});

test('[PRB5] an awaited service that is lost with its node is a failed job, and the node is named', async () => {
  const fleet = new Watched();
  const annotations = { labels: { 'com.skein.skipped-jobs': 'migrate' } };
  await fleet.deploy(
    'runs',
    { ...replicas(1), task: { restart: { condition: NONE } } },
    5000,
    'migrate',
  );
  const [task] = fleet.store.head((view) => view.tasks.byService('migrate'));
  fleet.setNode(task?.nodeId ?? '', NodeStatusState.DOWN, ACTIVE);
  await fleet.pass(60_000);
  await fleet.deploy('app', { ...replicas(1), annotations }, 10_000);
  const [found, ...others] = fleet.problems.filter(({ name }) => name === 'migrate');
  assert.deepEqual(
    [found?.code, found?.command, others],
    ['job-failed', 'skein logs --previous migrate', []],
  );
  assert.match(found?.reason ?? '', /on node \S+, which is down/);
});

test('[SVC73] an abandoned run has failed although its policy allows retries, and a stopped job is no problem', async () => {
  for (const [label, expected] of [
    ['com.skein.abandoned-run', 'job-failed web'],
    ['com.skein.stopped-job', ''],
  ] as const) {
    const fleet = new Watched();
    await fleet.deploy('crash 100', JOB, 2000);
    await fleet.write((tx) => {
      const job = fleet.service ?? assert.fail();
      tx.services.update({ ...job, spec: withServiceLabel(job.spec, label, 'true') });
    });
    await fleet.pass(60_000);
    assert.equal(briefOf(fleet.problems), expected);
  }
});

test('[PRB5] a job that a drain has interrupted, and that may not run again, has failed', async () => {
  const fleet = new Watched();
  await fleet.deploy('runs', { ...JOB, task: { restart: { condition: NONE } } }, 5000);
  for (const id of ['n1', 'n2', 'n3']) fleet.setNode(id, NodeStatusState.READY, DRAIN);
  await fleet.pass(30_000);
  assert.equal(fleet.only.code, 'job-failed');
  assert.match(fleet.only.reason, /not replaced/);
});

for (const [image, restart] of [
  ['runs', { condition: NONE }],
  ['crash 100', { condition: RestartPolicyRestartCondition.ON_FAILURE, maxAttempts: 1 }],
] as const) {
  test(`[PRB5] a global job (${image}) that may not run again has failed, also on drained nodes`, async () => {
    const fleet = new Watched();
    await fleet.deploy(
      image,
      { mode: { case: 'globalJob', value: {} }, task: { restart } },
      30_000,
    );
    for (const id of ['n1', 'n2', 'n3']) fleet.setNode(id, NodeStatusState.READY, DRAIN);
    await fleet.pass(30_000);
    assert.equal(fleet.only.code, 'job-failed');
    assert.deepEqual(
      fleet.store.head((view) =>
        desiredAndCompleted(view, view.services.get('web'), view.tasks.byService('web')),
      ),
      { desiredTasks: 3, completedTasks: 0 },
    );
  });
}

test('[PRB5] a scheduled job stays failed while its next run is open', async () => {
  const fleet = new Watched();
  const annotations = { labels: { [SCHEDULE_LABEL]: '* * * * *' } };
  await fleet.deploy(
    'runs',
    { ...JOB, annotations, task: { restart: { condition: NONE } } },
    65_000,
  );
  await fleet.report(TaskState.FAILED, 'exit 1');
  await fleet.pass(65_000);
  assert.equal(fleet.running(), 1);
  assert.equal(fleet.only.code, 'job-failed');
  await fleet.report(TaskState.COMPLETE, '');
  assert.deepEqual(fleet.seen, ['', 'job-failed web', '']);
});

test("[PRB3] the wait for an old task's grace period is no problem", async () => {
  const fleet = new Watched();
  const value = { image: 'slow', stopGracePeriod: durationOf(1_200_000) };
  const task = { runtime: { case: 'container', value } } as const;
  await fleet.deploy('slow', { ...replicas(1), task }, 10_000);
  fleet.stops = false;
  await fleet.deploy('next', replicas(1), 1_200_000);
  assert.deepEqual([fleet.running(), fleet.seen], [0, ['']]);
});

test('[PRB5] a run that makes the schedule skip is a problem after ten minutes', async () => {
  const fleet = new Watched();
  const annotations = { labels: { [SCHEDULE_LABEL]: '* * * * *' } };
  await fleet.deploy('runs', { ...JOB, annotations }, 540_000);
  assert.deepEqual(fleet.seen, ['']);
  await fleet.pass(240_000);
  assert.match(fleet.only.reason, /runs are skipped/);
  await fleet.report(TaskState.COMPLETE, '');
  await fleet.pass(65_000);
  assert.deepEqual(fleet.seen, ['', 'waiting web', '']);
});

test("[DOC123] a running task that fails its image's check is a problem until the check passes", async () => {
  const fleet = new Watched();
  await fleet.deploy('good', replicas(1), 60_000);
  const err = `${CAUSE_WORDS.unhealthyContainer} container; last check: "refused"`;
  await fleet.report(TaskState.RUNNING, err);
  await fleet.pass(30_000);
  const reason = 'the task fails its health check, and keeps running; last check: "refused"';
  assert.deepEqual([briefOf(fleet.problems), fleet.problems[0]?.reason], ['unhealthy web', reason]);
  await fleet.report(TaskState.RUNNING, '');
  assert.equal(briefOf(fleet.problems), '');
});

test('[PRB4] a paused update is a problem, and an automatic rollback for an hour', async () => {
  const fleet = new Watched();
  await fleet.deploy('v1', replicas(2), 5000);
  await fleet.deploy('reject', replicas(2), 5000);
  assert.equal(briefOf(fleet.problems), 'rejected web, update-paused web');
  await fleet.deploy('v2', replicas(2), 30_000);
  assert.deepEqual(fleet.problems, []);
  const update = {
    failureAction: UpdateConfigFailureAction.ROLLBACK,
    order: UpdateConfigUpdateOrder.START_FIRST,
  };
  await fleet.deploy('crash 100', { ...replicas(2), update }, 30_000);
  assert.equal(fleet.only.code, 'rolled-back');
  await fleet.pass(3_600_000);
  assert.deepEqual(fleet.problems, []);
});

test('[PRB4] a later successful release of the stack ends the problem of a rollback', async () => {
  const fleet = new Watched();
  const spec = { ...replicas(1), annotations: { labels: { [DOCKER_LABEL]: 'shop' } } };
  const release = async (number: number, stack: string, outcome: string): Promise<void> => {
    const time = timestampOf(fleet.env.nowMs());
    const stored = StoredRelease.create({ release: { stack, number, outcome, time } });
    const written = fleet.store.update((tx) =>
      RELEASE.write(tx, `release${number}`, stored, releaseKey({ stack, number })),
    );
    await fleet.pass(2000);
    await written;
  };
  await fleet.deploy('v1', spec, 5000);
  await release(1, 'shop', 'succeeded');
  const update = { failureAction: UpdateConfigFailureAction.ROLLBACK };
  await fleet.deploy('crash 100', { ...spec, update }, 60_000);
  await release(2, 'shop', 'failed');
  await release(3, 'other', 'succeeded');
  assert.equal(fleet.only.code, 'rolled-back');
  await release(4, 'shop', 'succeeded');
  assert.deepEqual(fleet.problems, []);
});

test('[EDG65] the problem of a rollback by a client names its cause', async () => {
  const fleet = new Watched();
  await fleet.deploy('v1', replicas(1), 30_000);
  await fleet.deploy('v2', replicas(1), 30_000);
  const message = withCause('update rolled back', 'got 500;\u001B stalled: no');
  const state = UpdateStatusUpdateState.ROLLBACK_STARTED;
  const updateStatus = UpdateStatus.create({
    state,
    message,
    startedAt: timestampOf(fleet.env.nowMs()),
  });
  const written = fleet.store.update((tx) => {
    const stored = tx.services.get('web') ?? assert.fail();
    const { previousSpec: spec = assert.fail(), previousSpecVersion: specVersion } = stored;
    tx.services.update({ ...stored, spec, specVersion, previousSpec: undefined, updateStatus });
  });
  await fleet.pass(30_000);
  await written;
  assert.equal(fleet.only.code, 'rolled-back');
  assert.match(fleet.only.reason, /was rolled back: got 500, {2}stalled: no$/);
});

const routed = (route: string) => ({
  ...replicas(1),
  annotations: { labels: { 'com.skein.route.0': route } },
});

test('[PRB4] an automatic rollback names the restriction that it has undone', async () => {
  const fleet = new Watched();
  const update = { failureAction: UpdateConfigFailureAction.ROLLBACK };
  await fleet.deploy('v1', routed('a.test:80,auth-forward=http://old/'), 5000);
  const next = routed('a.test:80,auth-forward=http://new/');
  await fleet.deploy('crash 100', { ...next, update }, 60_000);
  assert.match(fleet.only.reason, /; route a.test returns to its earlier auth and allow/);
});

test('[PRB6] a service that suffers only from a down node names it', async () => {
  const fleet = new Watched();
  fleet.roomPerNode = 1;
  await fleet.deploy('app', replicas(3), 5000);
  await fleet.timeOut('n2');
  await fleet.pass(10_000);
  assert.deepEqual(
    fleet.problems.map(({ key, tasks, downNodeIds }) => [key, tasks, downNodeIds]),
    [
      ['node-down/node/n2', 1, []],
      ['unplaced/service/web', 1, ['n2']],
    ],
  );
  fleet.setNode('n2', NodeStatusState.READY, ACTIVE);
  await fleet.pass(2000);
  assert.deepEqual(fleet.problems, []);
});

test('[PRB7] after random faults the list equals one that is computed from scratch', async (t) => {
  const seed = TEST_SEED;
  t.diagnostic(`seed ${seed}`);
  const fleet = new Watched(seed);
  const pick = <T>(...items: readonly T[]): T => items[fleet.random.below(items.length)]!;
  fleet.roomPerNode = 3;
  for (let round = 0; round < (RUNS_LONG ? 40 : 15); round += 1) {
    const { READY, DOWN } = NodeStatusState;
    if (pick(true, false)) {
      fleet.setNode(pick('n1', 'n2', 'n3'), pick(READY, READY, DOWN), pick(ACTIVE, ACTIVE, DRAIN));
    }
    const name = pick('web', 'other', 'agent');
    const spec = name === 'agent' ? GLOBAL : replicas(pick(0, 2, 6));
    await fleet.deploy(pick('v1', 'v2', 'reject', 'crash 3000'), spec, 20_000, name);
    fleet.depose();
    await fleet.pass(4000);
    const before = briefOf(await fleet.fromScratch());
    await fleet.pass(1000);
    const kept = briefOf(fleet.problems);
    await fleet.pass(1000);
    // A grace period may end in between.
    if (before === briefOf(await fleet.fromScratch())) assert.equal(kept, before, `round ${round}`);
    fleet.begin();
  }
});

test('[PRB60] a task that ends with its host or engine is replaced at once, and uses no attempt', async () => {
  const fleet = new Watched();
  const restart = { condition: ON_FAILURE, maxAttempts: 1, delay: durationOf(30_000) };
  await fleet.deploy('v1', { ...replicas(1), task: { restart } }, 2000);
  const { hostRestart, engineRestart } = CAUSE_WORDS;
  for (const err of [hostRestart, engineRestart, hostRestart]) {
    await fleet.report(TaskState.FAILED, err);
    const states = fleet.store.view(({ tasks }) => fleet.wanted.map((id) => tasks.get(id)?.state));
    assert.deepEqual(states, [TaskState.RUNNING]);
  }
  assert.deepEqual(fleet.seen, ['']);
  await fleet.report(TaskState.FAILED, 'task: non-zero exit (255)');
  assert.equal(fleet.only.code, 'crashing');
});

test('[PRB60] a reboot in the monitor period does not pause an update', async () => {
  const fleet = new Watched();
  const spec = { ...replicas(1), update: { monitor: durationOf(30_000) } };
  await fleet.deploy('v1', spec, 2000);
  await fleet.deploy('v2', spec, 3000);
  await fleet.report(TaskState.FAILED, CAUSE_WORDS.hostRestart);
  await fleet.pass(60_000);
  assert.deepEqual(fleet.seen, ['']);
});

test('[PRB60] a task that may not restart after a reboot is a problem that names the reboot', async () => {
  for (const [mode, code] of [
    [replicas(1), 'stopped'],
    [JOB, 'job-failed'],
  ] as const) {
    const fleet = new Watched();
    await fleet.deploy('v1', { ...mode, task: { restart: { condition: NONE } } }, 2000);
    await fleet.report(TaskState.FAILED, CAUSE_WORDS.hostRestart);
    assert.equal(fleet.only.code, code);
    assert.match(fleet.only.reason, /host was restarted.*restart policy allows no/);
  }
});

test('a routed server that exits with 0, and is not restarted, is a problem', async () => {
  const fleet = new Watched();
  const annotations = { labels: { 'com.skein.route.0': 'a.test:80' } };
  const task = { restart: { condition: ON_FAILURE } };
  await fleet.deploy('runs', { ...replicas(1), task, annotations }, 60_000);
  await fleet.report(TaskState.COMPLETE, '');
  await fleet.pass(5000);
  assert.deepEqual(fleet.seen, ['', 'stopped web']);
});

test('[MNG15] without "restart", exit code 0 is a problem only for what looks like a server', async () => {
  const explicit = { ...replicas(1), task: { restart: { condition: ON_FAILURE } } };
  const plain = { ...explicit, annotations: { labels: { [RESTART_DEFAULT_LABEL]: 'true' } } };
  const endpoint = { ports: [{ targetPort: 80, publishedPort: 80 }] };
  const checked = (ms: number) => {
    const value = { image: `done ${ms}`, healthcheck: { test: ['CMD', 'true'] } };
    return { ...plain, task: { ...plain.task, runtime: { case: 'container', value } } } as const;
  };
  for (const [spec, ms, isProblem] of [
    [checked(100), 100, false],
    [checked(70_000), 70_000, true],
    [plain, 100, false],
    [plain, 1_700_000, false],
    [plain, 1_900_000, true],
    [explicit, 1_900_000, false],
    [{ ...plain, endpoint }, 100, true],
  ] as const) {
    const fleet = new Watched();
    await fleet.deploy(`done ${ms}`, spec, ms + 20_000);
    assert.equal(briefOf(fleet.problems), isProblem ? 'stopped web' : '', `after ${ms} ms`);
    if (isProblem) assert.match(fleet.only.reason, /code 0, which is final.*"restart: always"/);
  }
});

test('[MNG15] an early exit with 0 is a problem if an earlier task has run for long', async () => {
  const spec = {
    ...replicas(1),
    task: { restart: { condition: ON_FAILURE } },
    annotations: { labels: { [RESTART_DEFAULT_LABEL]: 'true' } },
  };
  const runtimeStatus = {
    case: 'container',
    value: ContainerStatus.create({ containerId: 'c' }),
  } as const;
  for (const [image, ms, hasContainer, isProblem] of [
    ['runs', 1_900_000, true, true],
    ['runs', 1_700_000, true, false],
    ['done 100', 1_900_000, true, false],
    ['runs', 1_900_000, false, false],
  ] as const) {
    const fleet = new Watched();
    fleet.prepares = hasContainer;
    await fleet.deploy(image, spec, ms);
    await fleet.write((tx) => {
      for (const row of hasContainer ? tx.tasks.byService('web') : [])
        tx.tasks.patch(row.id, { status: { ...row.status(), runtimeStatus } });
    });
    fleet.prepares = true;
    await fleet.deploy('done 100000', spec, 200_000);
    assert.equal(briefOf(fleet.problems), isProblem ? 'stopped web' : '', `${image}, ${ms} ms`);
    await fleet.deploy('done 100000', { ...spec, annotations: {} }, 5000);
    assert.equal(briefOf(fleet.problems), '', 'after the advised "restart: on-failure"');
  }
});
