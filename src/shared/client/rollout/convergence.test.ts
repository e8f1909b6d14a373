import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { TRIAL_LABEL } from '../../model/services/succession.ts';
import { failureOf } from './rollout-failure.ts';
import { durationOf, timestampOf } from '../../model/time.ts';
import { Service, Task } from '../../wire/gen/objects.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  UpdateStatusUpdateState,
} from '../../wire/gen/types.ts';
import type { Init } from '../../wire/runtime.ts';
import { Convergence, type Judgement, type Observation } from './convergence.ts';
import { taskError } from '../diagnosis/diagnose-task.ts';
import { DEFAULTS_LABEL } from '../../model/compose-defaults.ts';
import { EXITED_WAITING_LABEL, CAUSE_WORDS } from '../../model/tasks/task-cause.ts';

const { NEW, PENDING, READY, RUNNING, COMPLETE, FAILED, REJECTED, SHUTDOWN } = TaskState;
const { NONE, ON_FAILURE, ANY } = RestartPolicyRestartCondition;

type Seen = {
  readonly id: string;
  readonly slot?: number;
  readonly state: TaskState;
  readonly desired?: TaskState;
  readonly err?: string;
  readonly old?: boolean;
  readonly madeMs?: number;
  /** Of a job. */
  readonly run?: number;
};

type Poll = {
  readonly replicas?: number;
  readonly condition?: RestartPolicyRestartCondition;
  readonly update?: UpdateStatusUpdateState;
  readonly spec?: Init<Service>['spec'];
  readonly desiredTasks?: number;
  readonly completedTasks?: number;
  readonly pausedNodes?: readonly string[];
};

function check(tasks: readonly Seen[], options: Poll = {}): Observation {
  const { replicas = 2, condition = ANY, update, spec } = options;
  return {
    service: Service.create({
      spec: spec ?? {
        mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
        task: { restart: { condition } },
      },
      updateStatus: update === undefined ? undefined : { state: update, message: 'because' },
    }),
    desiredTasks: options.desiredTasks ?? replicas,
    completedTasks: options.completedTasks ?? 0,
    tasks: tasks.map(({ id, slot = 1, state, desired = RUNNING, err = '', madeMs = 0, run = 0 }) =>
      Task.create({
        id,
        meta: { createdAt: timestampOf(madeMs) },
        jobIteration: { index: run },
        slot,
        nodeId: `node${slot}`,
        serviceAnnotations: { name: 'web' },
        status: { state, err, timestamp: timestampOf(madeMs) },
        desiredState: desired,
      }),
    ),
    upToDate: new Set(tasks.filter(({ old }) => old !== true).map(({ id }) => id)),
    pausedNodes: new Set(options.pausedNodes),
    downNodes: new Map(),
  };
}

const two: readonly Seen[] = [
  { id: 'a', slot: 1, state: RUNNING },
  { id: 'b', slot: 2, state: RUNNING },
];

const job = (total: bigint): Init<Service>['spec'] => ({
  mode: { case: 'replicatedJob', value: { totalCompletions: total, maxConcurrent: 1n } },
});

const failed = (id: string): Seen => ({
  id,
  state: REJECTED,
  desired: SHUTDOWN,
  err: `no image ${id}`,
});

const done = (slot: number): Seen => ({
  id: `d${slot}`,
  slot,
  state: COMPLETE,
  desired: SHUTDOWN,
});

const next = (id: string): Seen => ({ id, state: PENDING });

/** Judged at 0 ms and again much later. */
function judged(seen: Observation): Judgement {
  const convergence = new Convergence({ stableMs: 1000, failuresMax: 3 });
  convergence.observe(seen, 0);
  return convergence.observe(seen, 60_000);
}

const withError = (err: string): Judgement =>
  judged(check([{ id: 'a', state: RUNNING, err }], { replicas: 1 }));

test("[DOC123] a task that runs without having passed its image's check fails the wait", () => {
  const unhealthy = `${CAUSE_WORDS.unhealthyContainer} container; last check: "refused"`;
  const { outcome, problem } = withError(CAUSE_WORDS.startTimeout + unhealthy);
  assert.equal(outcome, 'failed');
  assert.match(problem, /last check: "refused"/);
  assert.equal(withError(unhealthy).outcome, 'converged');
});

describe('convergence', () => {
  test('holds for a while before it counts, and starts over when it is broken', () => {
    const convergence = new Convergence({ stableMs: 1000, failuresMax: 3 });
    assert.equal(convergence.observe(check(two), 0).outcome, 'waiting');
    assert.equal(convergence.observe(check(two), 999).outcome, 'waiting');
    assert.equal(convergence.observe(check(two.slice(0, 1)), 1000).outcome, 'waiting');
    assert.equal(convergence.observe(check(two), 1001).outcome, 'waiting');
    assert.equal(convergence.observe(check(two), 2001).outcome, 'converged');
  });

  test('a replacement must outlive the task that has crashed', () => {
    const convergence = new Convergence({ stableMs: 1000, failuresMax: 3 });
    const crashed: Seen[] = [];
    const outcomeAt = (nowMs: number, ...live: Seen[]): string =>
      convergence.observe(check([...crashed, ...live], { replicas: 1 }), nowMs).outcome;
    const crash = (id: string, madeMs: number) =>
      crashed.push({ id, state: FAILED, desired: SHUTDOWN, err: 'exit (1)', madeMs });
    outcomeAt(0, { id: 'a', state: RUNNING });
    assert.equal(outcomeAt(1000, { id: 'a', state: RUNNING }), 'converged');
    crash('a', 8000);
    const second = { id: 'b', state: RUNNING, madeMs: 13_000 };
    assert.equal(outcomeAt(14_000, second), 'waiting');
    assert.equal(outcomeAt(26_999, second), 'waiting');
    assert.equal(outcomeAt(27_000, second), 'converged');
    crash('b', 28_000);
    assert.equal(outcomeAt(33_000, { id: 'c', state: RUNNING, madeMs: 33_000 }), 'waiting');
    crash('c', 41_000);
    assert.equal(outcomeAt(41_000, next('d')), 'failed');
  });

  test('the ready tasks of a service are counted, and decide the outcome of the wait', () => {
    const everywhere = { mode: { case: 'global', value: {} } } as const;
    for (const [why, seen, outcome, ready, wanted] of [
      ['all run', check(two), 'converged', 2, 2],
      ['one is missing', check(two.slice(1)), 'waiting', 1, 2],
      ['none is wanted', check([], { replicas: 0 }), 'converged', 0, 0],
      ['one too many', check([...two, { id: 'c', slot: 3, state: RUNNING }]), 'waiting', 3, 2],
      [
        'an old one is still to run',
        check([...two, { id: 'o', slot: 1, state: RUNNING, old: true }]),
        'waiting',
        2,
        2,
      ],
      [
        'an old one ends',
        check([...two, { id: 'o', state: RUNNING, desired: SHUTDOWN, old: true }]),
        'converged',
        2,
        2,
      ],
      [
        'an update is under way',
        check(two, { update: UpdateStatusUpdateState.UPDATING }),
        'waiting',
        2,
        2,
      ],
      [
        'an update is paused',
        check(two, { update: UpdateStatusUpdateState.PAUSED }),
        'paused',
        2,
        2,
      ],
      [
        'a rollback is paused',
        check(two, { update: UpdateStatusUpdateState.ROLLBACK_PAUSED }),
        'paused',
        2,
        2,
      ],
      [
        'rolled back',
        check(two, { update: UpdateStatusUpdateState.ROLLBACK_COMPLETED }),
        'rolled-back',
        2,
        2,
      ],
      [
        'one-shots have completed',
        check(
          [
            { id: 'a', state: COMPLETE },
            { id: 'b', slot: 2, state: COMPLETE },
          ],
          { condition: NONE },
        ),
        'converged',
        2,
        2,
      ],
      [
        'one has completed, one runs',
        check(
          [
            { id: 'a', state: COMPLETE, desired: SHUTDOWN },
            { id: 'b', slot: 2, state: RUNNING },
          ],
          { condition: ON_FAILURE },
        ),
        'converged',
        2,
        2,
      ],
      [
        'completion is no end of a service',
        check([
          { id: 'a', state: COMPLETE, desired: SHUTDOWN },
          { id: 'b', slot: 2, state: RUNNING },
        ]),
        'waiting',
        1,
        2,
      ],
      [
        'a one-shot has failed',
        check([{ id: 'a', state: FAILED, desired: SHUTDOWN }], { condition: NONE }),
        'failed',
        0,
        2,
      ],
      ['a job is half done', check([], { spec: job(4n), completedTasks: 2 }), 'waiting', 2, 4],
      ['a job is done', check([], { spec: job(4n), completedTasks: 4 }), 'converged', 4, 4],
      [
        'a global service on two nodes',
        check(two, { spec: everywhere, desiredTasks: 2 }),
        'converged',
        2,
        2,
      ],
      [
        'a global service is short of one',
        check(two, { spec: everywhere, desiredTasks: 3 }),
        'waiting',
        2,
        3,
      ],
      [
        'a global service whose third node is paused, with an old task',
        check([...two, { id: 'o', slot: 3, state: RUNNING, old: true }], {
          spec: everywhere,
          desiredTasks: 3,
          pausedNodes: ['node3'],
        }),
        'converged',
        2,
        2,
      ],
    ] as const) {
      const judgement = judged(seen);
      assert.deepEqual(
        [judgement.outcome, judgement.ready, judgement.wanted],
        [outcome, ready, wanted],
        why,
      );
    }
  });

  test('a slot that fails again and again is hopeless; failures from before do not count', () => {
    const convergence = new Convergence({ stableMs: 1000, failuresMax: 2 });
    convergence.observe(check([failed('before'), next('a')]), 0);
    convergence.observe(check([failed('before'), failed('a'), next('b')]), 1);
    const once = convergence.observe(check([failed('before'), failed('a'), next('b')]), 2);
    assert.equal(once.outcome, 'waiting');
    const twice = convergence.observe(
      check([failed('before'), failed('a'), failed('b'), next('c')]),
      3,
    );
    assert.equal(twice.outcome, 'failed');
    assert.equal(twice.problem, 'web.1: no image b');
  });

  test('a task that has ended permanently before the wait is judged at once, on nodes that should run it', () => {
    const task = { restart: { condition: NONE } };
    const global = { mode: { case: 'global', value: {} }, task } as const;
    const globalJob = { mode: { case: 'globalJob', value: {} }, task } as const;
    const runs: Seen = { id: 'r', slot: 2, state: RUNNING };
    const newer: Seen = { id: 'n', state: RUNNING, old: true, madeMs: 1 };
    for (const [why, seen, outcome] of [
      ['a global service', check([failed('a')], { spec: global, desiredTasks: 1 }), 'failed'],
      ['a global job', check([failed('a')], { spec: globalJob, desiredTasks: 1 }), 'failed'],
      [
        'an interrupted global job',
        check([{ id: 'a', state: SHUTDOWN, desired: SHUTDOWN }, done(2)], {
          spec: globalJob,
          desiredTasks: 1,
          completedTasks: 1,
        }),
        'failed',
      ],
      ['a job', check([failed('a')], { spec: { ...job(1n), task } }), 'failed'],
      [
        'its last run',
        check([{ ...failed('a'), run: 7 }], { spec: { ...job(1n), task } }),
        'waiting',
      ],
      [
        'another version came after it',
        check([failed('a'), newer], { condition: NONE }),
        'waiting',
      ],
      [
        'on a drained node',
        check([failed('a'), runs], { spec: global, desiredTasks: 1 }),
        'converged',
      ],
      [
        'on a drained node, a job',
        check([failed('a'), runs], { spec: globalJob, desiredTasks: 1 }),
        'waiting',
      ],
      [
        'once everywhere',
        check([done(1), done(2)], { spec: global, desiredTasks: 2 }),
        'converged',
      ],
      [
        'and one is drained',
        check([done(1), done(2)], { spec: global, desiredTasks: 1 }),
        'converged',
      ],
    ] as const) {
      assert.equal(judged(seen).outcome, outcome, why);
    }
  });

  test('failures end no wait while an update decides of them, or a job has attempts left', () => {
    const tasks = [failed('a'), failed('b'), failed('c'), next('d')];
    const attempts = { ...job(1n), task: { restart: { condition: ON_FAILURE, maxAttempts: 5 } } };
    for (const [options, outcome] of [
      [{}, 'failed'],
      [{ update: UpdateStatusUpdateState.UPDATING }, 'waiting'],
      [{ update: UpdateStatusUpdateState.COMPLETED }, 'failed'],
      [{ spec: job(1n) }, 'failed'],
      [{ spec: attempts }, 'waiting'],
    ] as const) {
      const convergence = new Convergence();
      convergence.observe(check([], options), 0);
      assert.equal(convergence.observe(check(tasks, options), 1).outcome, outcome);
    }
  });

  test('the run of a scheduled job is awaited only by a caller that asks for it', () => {
    const annotations = { labels: { 'com.skein.schedule': '@daily' } };
    const spec = { ...job(1n), annotations, task: { restart: { condition: NONE } } };
    const seen = check([failed('a')], { spec });
    assert.equal(judged(seen).outcome, 'converged');
    const asking = new Convergence({ stableMs: 0, failuresMax: 3, followsRun: true });
    assert.equal(asking.observe(seen, 0).outcome, 'failed');
  });

  test('an update that is paused or rolled back says what was wrong with its task', () => {
    for (const update of [
      UpdateStatusUpdateState.PAUSED,
      UpdateStatusUpdateState.ROLLBACK_COMPLETED,
    ]) {
      const seen = check([...two, { ...failed('x'), old: true }], { update });
      assert.equal(judged(seen).problem, 'because; web.1: no image x');
    }
  });

  test('a task that has not failed but will never run ends the wait, with the reason', () => {
    const lost: Seen = { id: 'a', state: RUNNING, desired: SHUTDOWN };
    const attempts = {
      mode: { case: 'replicated', value: { replicas: 1n } },
      task: { restart: { condition: ANY, maxAttempts: 1 } },
    } as const;
    const waits: Seen = {
      id: 'a',
      state: READY,
      desired: READY,
      err: 'waits for db to complete, but it failed: exit 1',
    };
    for (const [seen, problem] of [
      [check([lost], { condition: NONE }), /^web\.1: was removed from its node, and/],
      [
        {
          ...check([lost], { condition: NONE }),
          downNodes: new Map([['node1', 'heartbeat failure']]),
          nodeNames: new Map([['node1', 'h2']]),
        },
        /^web\.1: its node h2 is down \(heartbeat failure\)/,
      ],
      [check([done(1)], { spec: attempts }), /^web\.1: exited, and its restart policy/],
      [check([waits], { update: UpdateStatusUpdateState.UPDATING }), /but it failed: exit 1$/],
    ] as const) {
      assert.equal(judged(seen).outcome, 'failed');
      assert.match(judged(seen).problem, problem);
    }
    assert.equal(new Convergence().observe(check([waits]), 0).outcome, 'waiting');
  });

  test('tasks of the version before that still run are counted', () => {
    const old: readonly Seen[] = [
      { id: 'o1', slot: 1, state: RUNNING, old: true },
      { id: 'o2', slot: 2, state: RUNNING, old: true, desired: SHUTDOWN },
      { id: 'o3', slot: 3, state: FAILED, old: true },
    ];
    assert.equal(judged(check([...old, failed('a')])).older, 1);
    assert.equal(judged(check(two)).older, 0);
  });

  test('a slot that recovers is not hopeless, however often it failed', () => {
    const convergence = new Convergence({ stableMs: 0, failuresMax: 1 });
    convergence.observe(check([{ id: 'a', state: NEW }], { replicas: 1 }), 0);
    const tasks: readonly Seen[] = [
      { id: 'a', state: FAILED, desired: SHUTDOWN, err: 'exit 1' },
      { id: 'b', state: RUNNING },
    ];
    assert.equal(convergence.observe(check(tasks, { replicas: 1 }), 1).outcome, 'converged');
  });

  test('a task that is never restarted fails its service at once', () => {
    const convergence = new Convergence({ stableMs: 0, failuresMax: 3 });
    const options = { condition: NONE, replicas: 1 };
    convergence.observe(check([{ id: 'a', state: NEW }], options), 0);
    const ended: Seen = { id: 'a', state: FAILED, desired: SHUTDOWN, err: 'exit 1' };
    assert.equal(convergence.observe(check([ended], options), 1).outcome, 'failed');
  });

  test('the error of a rejected task says when it is retried', () => {
    const task = check([{ id: 'a', state: REJECTED, err: 'no image a' }]).tasks[0];
    assert.ok(task !== undefined);
    const rejected = { ...task, status: { ...task.status, message: 'retrying after 5s' } };
    assert.equal(taskError(rejected), 'no image a (retrying after 5s)');
    assert.equal(taskError({ ...rejected, desiredState: SHUTDOWN }), 'no image a');
  });

  test('why a task waits is told, and every change of state is told once', () => {
    const convergence = new Convergence();
    const waiting: Seen = { id: 'a', state: PENDING, err: 'no suitable node' };
    const first = convergence.observe(check([waiting]), 0);
    assert.equal(first.problem, 'web.1: no suitable node');
    assert.deepEqual(first.transitions, [
      { task: 'web.1', state: PENDING, error: 'no suitable node' },
    ]);
    assert.deepEqual(convergence.observe(check([waiting]), 1).transitions, []);
    const running = convergence.observe(check([{ ...waiting, state: RUNNING, err: '' }]), 2);
    assert.deepEqual(running.transitions, [{ task: 'web.1', state: RUNNING, error: '' }]);
    assert.equal(running.problem, '');
  });
});

test('a task that is kept on a node that is down is not ready', () => {
  const seen = { ...check(two), downNodes: new Map([['node2', 'heartbeat failure']]) };
  const convergence = new Convergence();
  convergence.observe(seen, 0);
  const { outcome, ready, problem } = convergence.observe(seen, 60_000);
  assert.deepEqual([outcome, ready], ['waiting', 1]);
  assert.match(problem, /web\.2.*node is down: heartbeat failure/);
});

const blamed = (seen: Observation): string | undefined =>
  new Convergence().observe(seen, 0).failedTask?.id;

test('the task whose output is shown failed in this version or this update, not in an earlier one', () => {
  const exited = { state: FAILED, desired: SHUTDOWN, err: 'exit 1' };
  const earlier = { ...exited, id: 'earlier', old: true };
  assert.equal(blamed(check([earlier, { id: 'new', state: READY, err: 'waits' }])), undefined);
  assert.equal(blamed(check([{ ...exited, id: 'new' }, earlier])), 'new');

  const rolledBack = (tasks: readonly Seen[]): Observation => ({
    ...check(tasks),
    service: Service.create({
      updateStatus: {
        state: UpdateStatusUpdateState.ROLLBACK_COMPLETED,
        startedAt: timestampOf(5000),
      },
    }),
  });
  assert.equal(blamed(rolledBack([{ ...earlier, id: 'tried', madeMs: 6000 }, earlier])), 'tried');
  const rejected = { ...earlier, id: 'tried', state: REJECTED, madeMs: 6000 };
  assert.equal(blamed(rolledBack([rejected, { ...exited, id: 'crash' }])), undefined);
});

test('of two errors within one second the later is reported, in any order of the tasks', () => {
  const tasks: readonly Seen[] = [
    { id: 'a', state: FAILED, desired: SHUTDOWN, err: 'refused', madeMs: 1100 },
    { id: 'b', state: PENDING, err: 'no suitable node', madeMs: 1200 },
  ];
  for (const listed of [tasks, tasks.toReversed()]) {
    assert.equal(judged(check(listed, { replicas: 1 })).diagnosis?.code, 'no-suitable-node');
  }
});

test('a rollback after an exit with code 0 names that task', () => {
  const update = UpdateStatusUpdateState.ROLLBACK_COMPLETED;
  const { problem, failedTask } = judged(check([...two, done(1)], { update }));
  assert.match(problem, /web\.1: exited with code 0/);
  assert.equal(failedTask?.id, 'd1');
});

const judgeServer = (task: Seen, condition: RestartPolicyRestartCondition): Judgement => {
  const mode = { case: 'replicated', value: { replicas: 1n } } as const;
  const spec = {
    mode,
    task: { restart: { condition } },
    endpoint: { ports: [{ publishedPort: 80 }] },
  };
  return new Convergence().observe(check([task], { spec }), 0);
};

test('a server that has exited with 0 fails, and one that is paused is not ready', () => {
  for (const condition of [NONE, ON_FAILURE]) {
    const { outcome, ready } = judgeServer(
      { id: 'a', state: COMPLETE, desired: SHUTDOWN },
      condition,
    );
    assert.deepEqual([outcome, ready], ['failed', 0]);
  }
  const paused = judgeServer({ id: 'a', state: RUNNING, err: 'the container is paused' }, ANY);
  assert.deepEqual([paused.outcome, paused.ready], ['waiting', 0]);
  assert.match(paused.problem, /is paused/);
  assert.match(paused.transitions[0]?.error ?? '', /is paused/);
});

const outcomeOf = (...tasks: readonly Seen[]) =>
  new Convergence().observe(check(tasks, { replicas: 1, condition: ON_FAILURE }), 0).outcome;

test('[MNG13] the completed task of an earlier, equal spec does not pass for the next run', () => {
  const first = { id: 'a', state: COMPLETE, desired: SHUTDOWN };
  const second = { ...first, id: 'b', old: true, madeMs: 1000 };
  assert.equal(outcomeOf(first, second), 'waiting');
  assert.equal(outcomeOf(first, second, { ...first, id: 'c', madeMs: 2000 }), 'converged');
});

test('a task that ended with the container that it joined is not shown as failed', () => {
  const ended = { id: 'a', state: FAILED, desired: SHUTDOWN, err: CAUSE_WORDS.joinedEnded };
  assert.equal(blamed(check([ended, { id: 'b', state: READY }], { replicas: 1 })), undefined);
});

test('a Compose server without restarts left is told how to start again', () => {
  const cases = [
    [{ condition: NONE }, FAILED],
    [{ condition: ON_FAILURE, maxAttempts: 2 }, FAILED],
    [{ condition: ON_FAILURE }, COMPLETE],
  ] as const;
  for (const [restart, state] of cases) {
    const spec = {
      annotations: { name: 'web', labels: { [DEFAULTS_LABEL]: 'compose' } },
      mode: { case: 'replicated', value: { replicas: 1n } },
      task: { restart },
      endpoint: { ports: [{ targetPort: 80, publishedPort: 80 }] },
    } as const;
    const task = { id: 'a', state, desired: SHUTDOWN, err: state === FAILED ? 'exit 1' : '' };
    const { outcome, problem } = judged(check([task], { spec, replicas: 1 }));
    assert.equal(outcome, 'failed');
    assert.match(problem, /To start it again, run "skein service restart web"$/);
  }
});

test('the wait for an old task is excused for its grace period, while it delays the new one', () => {
  const old = { id: 'old', state: RUNNING, desired: SHUTDOWN, old: true };
  const held = check([old, { id: 'new', state: READY, desired: READY }]);
  const convergence = new Convergence();
  assert.match(convergence.observe(held, 1000).problem, /^web.1: the old task is stopping.* 10s/);
  assert.equal(convergence.observe(held, 9000).excusedUntilMs, 11_000);
  assert.equal(convergence.observe(held, 11_000).excusedUntilMs, undefined);
  const started = check([old, { id: 'new', state: TaskState.STARTING }]);
  for (const seen of [started, { ...held, downNodes: new Map([['node1', 'timeout']]) }])
    assert.equal(new Convergence().observe(seen, 0).excusedUntilMs, undefined);
});

test('[MNG84] exits during the start of another service do not count as failures', () => {
  const convergence = new Convergence();
  convergence.observe(check([]), 0);
  const after = (label: string): Judgement => {
    const exit = { state: FAILED, desired: SHUTDOWN, err: CAUSE_WORDS.nonZeroExit };
    const seen = check([1, 2, 3].map((at) => ({ ...exit, id: label + at })));
    const labels = { [label]: 'true' };
    const tasks = seen.tasks.map((each) => ({
      ...each,
      annotations: { ...each.annotations, labels },
    }));
    return convergence.observe({ ...seen, tasks }, 1000);
  };
  assert.equal(after(EXITED_WAITING_LABEL).outcome, 'waiting');
  assert.equal(after('other').outcome, 'failed');
});

const heldBy = (err: string) => judged(check([{ id: 'a', state: READY, err }], { replicas: 1 }));

test('[BAK62] a task cannot start once the after_restore command that holds it has failed', () => {
  const command = 'its after_restore command in service db';
  const open = heldBy(
    `waiting for volume d, which is being restored: ${command} must succeed first`,
  );
  assert.equal(open.outcome, 'waiting');
  const { outcome, diagnosis, problem } = heldBy(
    `waiting for volume d: ${command} has failed: why`,
  );
  assert.deepEqual([outcome, diagnosis?.code], ['failed', 'dependency-failed']);
  assert.match(problem, /has failed: why/);
});

/** When the wait ends, if nothing changes after the last of these observations, which are 5 s apart. */
function endMs(seen: readonly Observation[], options = {}): number {
  const convergence = new Convergence({ stableMs: 2000, failuresMax: 3, ...options });
  const last = seen.map((each, at) => convergence.observe(each, at * 5000)).at(-1)!;
  if (last.outcome === 'converged') return (seen.length - 1) * 5000;
  assert.equal(convergence.observe(seen.at(-1)!, last.recheckAtMs! - 1).outcome, 'waiting');
  assert.equal(convergence.observe(seen.at(-1)!, last.recheckAtMs!).outcome, 'converged');
  return last.recheckAtMs!;
}

describe('[RLS98] the hold of a service with Compose’s defaults', () => {
  const { UPDATING, COMPLETED, ROLLBACK_STARTED } = UpdateStatusUpdateState;
  const spec = {
    annotations: { labels: { [DEFAULTS_LABEL]: 'compose' } },
    mode: { case: 'replicated', value: { replicas: 2n } },
  } as const;
  const starting = [two[0]!, { id: 'b', slot: 2, state: READY }];
  const updating = (tasks: readonly Seen[]) => check(tasks, { spec, update: UPDATING });
  const updated = (tasks: readonly Seen[]) => check(tasks, { spec, update: COMPLETED });

  test('passes while the leader monitors the update', () => {
    assert.equal(endMs([updating(two), updated(two)]), 5000);
  });

  test('follows the update for a task that was not seen ready in it, such as an added replica', () => {
    assert.equal(endMs([updating(starting), updated(two)]), 7000);
    assert.equal(endMs([updating(two), updating(starting), updated(two)]), 12_000);
    assert.equal(endMs([updated(two)]), 2000);
  });

  test('follows the update while an old task may still answer', () => {
    const old = { id: 'o', state: RUNNING, desired: SHUTDOWN, old: true };
    assert.equal(endMs([updating(two), updated([...two, old])]), 7000);
    const stopped = { ...old, state: SHUTDOWN };
    assert.equal(endMs([updating([...two, old]), updated([...two, stopped])]), 5000);
  });

  test('follows the update after a failure, with a monitor period, and with Swarm’s defaults', () => {
    assert.equal(endMs([updating(two), updated([...two, failed('x')])]), 7000);
    for (const other of [{ ...spec, update: { monitor: {} } }, { mode: spec.mode }]) {
      const seen = [UPDATING, COMPLETED].map((update) => check(two, { spec: other, update }));
      assert.equal(endMs(seen), 7000);
    }
  });

  test('is skipped by a deploy that changes nothing, if the tasks are ready and none has failed', () => {
    const unchanged = { isUnchanged: true, acceptsRollback: true };
    assert.equal(endMs([updated(two)], unchanged), 0);
    assert.equal(endMs([updated(starting), updated(two)], unchanged), 7000);
    assert.equal(endMs([updated([...two, failed('x')])], unchanged), 2000);
    // A drain or a restart may not have reached the tasks yet.
    assert.equal(endMs([updated(two)], { acceptsRollback: true }), 2000);
  });

  test('is skipped for no replicas, once no task is left', () => {
    const none = { spec: { ...spec, mode: { ...spec.mode, value: { replicas: 0n } } } };
    const stopping = { id: 'a', state: RUNNING, desired: TaskState.REMOVE };
    assert.equal(endMs([check([], none)], { releaseWait: 'last' }), 0);
    assert.equal(endMs([check([stopping], none)]), 2000);
    // The leader may not have created the tasks of a global service yet.
    const global = { ...spec, mode: { case: 'global', value: {} } } as const;
    assert.equal(endMs([check([], { spec: global, desiredTasks: 0 })]), 2000);
  });

  test('is shorter for scaling, if a task has been stable and none has failed', () => {
    const scaledAt = (ms: number, seen = updated(two)): Observation[] => {
      const meta = { ...seen.service.meta, updatedAt: timestampOf(ms) };
      return [{ ...seen, service: { ...seen.service, meta } }];
    };
    const scaled = { isScaled: true };
    assert.equal(endMs(scaledAt(2000), scaled), 1000);
    assert.equal(endMs(scaledAt(1999), scaled), 2000);
    assert.equal(endMs(scaledAt(2000, updated([...two, failed('x')])), scaled), 2000);
    assert.equal(endMs(scaledAt(2000, check(two)), scaled), 2000);
    assert.equal(endMs(scaledAt(2000)), 2000);
  });

  test('[RLS99] the tasks of a rollback do not run the change', () => {
    const seen = [updating(two), updating(starting), check(two, { update: ROLLBACK_STARTED })];
    assert.deepEqual(
      seen.map((each) => judged(each).runsChange),
      [true, false, false],
    );
  });
});

/** The error at the timeout of an update. With a negative interval, the spec has no health check. */
const awaited = (states: readonly TaskState[], intervalS = 0, trial = 'true'): string => {
  const healthcheck = { test: ['CMD', 'true'], interval: durationOf(intervalS * 1000) };
  const seen = check(
    states.map((state, at) => ({ id: `t${at}`, slot: at + 1, state })),
    {
      update: UpdateStatusUpdateState.UPDATING,
      spec: {
        annotations: { labels: { [DEFAULTS_LABEL]: 'compose' } },
        mode: { case: 'replicated', value: { replicas: 2n } },
        task: { runtime: { case: 'container', value: intervalS < 0 ? {} : { healthcheck } } },
        update: { delay: durationOf(60_000), monitor: durationOf(120_000) },
      },
    },
  );
  const labels = { [TRIAL_LABEL]: trial };
  const tasks = seen.tasks.map((each) => ({
    ...each,
    annotations: { ...each.annotations, labels },
  }));
  return failureOf({ name: 'web' }, judged({ ...seen, tasks }))?.message ?? '';
};

test('[RLS140] a wait without a problem says what it waits for', () => {
  const { PREPARING, STARTING } = TaskState;
  assert.match(
    awaited([STARTING], 300),
    /: web.1 .* health check, whose interval is 5m.*; the first new task/,
  );
  assert.match(awaited([STARTING], 900), /whose interval is 15m \(healthcheck.interval\)$/);
  assert.match(
    awaited([RUNNING, STARTING], 0, 'passed'),
    /web.2 .* default interval is 30s \(healthcheck.interval\)$/,
  );
  assert.match(awaited([STARTING], -1), /health check of its image$/);
  assert.match(awaited([PREPARING]), /to get the image/);
  assert.match(awaited([RUNNING]), /1m.* \(update_config.delay\)$/);
  assert.match(awaited([RUNNING, RUNNING]), /2m.* \(update_config.monitor\)$/);
});
