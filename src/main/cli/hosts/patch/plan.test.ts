import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Consequence } from '../../../../shared/wire/gen/consequences.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import {
  Placement,
  RestartPolicy,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import {
  StartCheck,
  StartCheckState,
  VolumeMode,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import { baselineOf } from './baseline.ts';
import { planText } from './plan-text.ts';
import { hasSameEffects, type Plan, type PlanOptions, planPatch, type Server } from './plan.ts';
import { progressText } from './progress.ts';
import type { State } from './state.ts';
import { type Layout, World } from './testing/world.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;
const DUE = { isDue: true };
const CURRENT = { isDue: false };
const THREE = [DUE, DUE, DUE];

type Changes = Partial<PlanOptions> & {
  readonly state?: (state: State) => State;
  readonly servers?: (servers: readonly Server[]) => readonly Server[];
};

function planOf(from: World | Layout, changes: Changes = {}): Plan & { readonly text: string } {
  const world = from instanceof World ? from : new World(from);
  const state = changes.state?.(world.state()) ?? world.state();
  const servers = changes.servers?.(world.survey(state)) ?? world.survey(state);
  const plan = planPatch(state, servers, { leavesVolumes: false, hasAutolock: false, ...changes });
  const details = new Map(
    servers.map((each) => [each.node.id, { ...each, engines: [], keptBack: [], oldKernels: [] }]),
  );
  return { ...plan, text: planText({ plan, state, details }, [], undefined) };
}

/** Such as `s0 data0>s1 db1`: the server, its moves, and the services that wait. */
const outline = ({ steps }: Plan): readonly string[] =>
  steps.map(({ node, moves, waiting }) =>
    [
      node.id,
      ...moves.map(
        ({ volumes, target }) => `${volumes.map(({ name }) => name).join()}>${target.id}`,
      ),
      ...waiting,
    ].join(' '),
  );

const withTaskSpec =
  (name: string, change: Partial<TaskSpec>) =>
  (state: State): State => ({
    ...state,
    services: state.services.map((each) =>
      each.id === name
        ? { ...each, spec: { ...each.spec, task: { ...each.spec.task, ...change } } }
        : each,
    ),
    tasks: state.tasks.map((each) =>
      each.serviceId === name ? { ...each, spec: { ...each.spec, ...change } } : each,
    ),
  });

const pinned = (state: State): State => ({
  ...state,
  volumes: state.volumes.map((each) => ({ ...each, mode: VolumeMode.PINNED })),
});

const shared = (state: State): State => ({
  ...state,
  volumes: state.volumes.map((each) => ({
    ...each,
    usedBy: ['db0'],
    record: each.record && { ...each.record, users: [{ service: 'db0', slot: 1 }] },
  })),
});

const NO_RESTART = {
  restart: RestartPolicy.create({ condition: RestartPolicyRestartCondition.NONE }),
};

const withEndedTask = (state: State): State => ({
  ...withTaskSpec('db0', NO_RESTART)(state),
  tasks: state.tasks.map((task) =>
    task.serviceId === 'db0'
      ? { ...task, status: { ...task.status, state: TaskState.COMPLETE } }
      : task,
  ),
});

test('[PAT1] a server is due for an upgrade, for a change since its boot, or for the end of an earlier run', () => {
  const world = new World({ servers: [CURRENT, CURRENT, CURRENT, DUE], volumes: [] });
  world.server('s1').hasChangedSinceBoot = true;
  const progress = { restore: undefined, baseline: baselineOf(world.state()) };
  world.server('s2').note = progressText('s2', progress);
  world.server('s0').note = progressText('a former node', progress);
  const { steps, current } = planOf(world);
  assert.deepEqual(
    steps.map(({ node, reboots }) => [node.id, reboots]),
    [
      ['s2', false],
      ['s1', true],
      ['s3', true],
    ],
  );
  assert.deepEqual(
    current.map(({ id }) => id),
    ['s0'],
  );
});

test('[PAT2] servers with data come last, and after their standby where that is possible', () => {
  for (const [volumes, expected] of [
    [[], ['s1', 's2', 's0']],
    [[{ home: 1, standby: 0 }], ['s2', 's0', 's1 data0>s0']],
    [
      [{ home: 1, standby: 2 }, { home: 2, standby: 0 }, { home: 0 }],
      ['s0 db2', 's2 data1>s0', 's1 data0>s2'],
    ],
    [
      [
        { home: 1, standby: 2 },
        { home: 2, standby: 1 },
      ],
      ['s0', 's1 db0', 's2 data1>s1'],
    ],
  ] as const)
    assert.deepEqual(outline(planOf({ servers: THREE, volumes })), expected);
});

test('[PAT3] data waits for its server unless it can move to a standby that is done', () => {
  const layout = { servers: [DUE, CURRENT, CURRENT], volumes: [{ home: 0, standby: 1 }] };
  assert.deepEqual(outline(planOf(layout)), ['s0 data0>s1']);
  for (const plan of [
    planOf(layout, { leavesVolumes: true }),
    planOf(layout, { state: pinned }),
    planOf(layout, { state: withTaskSpec('db0', NO_RESTART) }),
    planOf(layout, { servers: (all) => all.filter(({ node }) => node.id !== 's1') }),
    planOf({ ...layout, servers: [DUE, { ...CURRENT, availability: PAUSE }, CURRENT] }),
  ]) {
    assert.deepEqual(outline(plan), ['s0 db0']);
    assert.ok(!hasSameEffects(plan, planOf(layout)));
  }
});

test('[PAT3] a migration that shares the volume rules out a move only while it runs', () => {
  const layout = { servers: [DUE, CURRENT, CURRENT], volumes: [{ home: 0, standby: 1 }] };
  assert.deepEqual(outline(planOf(layout, { state: withEndedTask })), ['s0 data0>s1']);
});

test("[PAT3] a standby's failed check rules out a move, unless the standby is drained for its own turn", () => {
  const layout = { servers: [DUE, CURRENT, CURRENT], volumes: [{ home: 0, standby: 1 }] };
  for (const [check, staysDuringDrain, expected] of [
    [StartCheckState.FAILED, false, 's0 db0'],
    [StartCheckState.FAILED, true, 's0 data0>s1'],
    [StartCheckState.CHECKING, false, 's0 data0>s1'],
  ] as const) {
    const startChecks = [StartCheck.create({ place: { nodeId: 's1' }, state: check })];
    const checked = (state: State): State => ({
      ...state,
      volumes: state.volumes.map(({ record = assert.fail(), ...volume }) => {
        const standbys = record.standbys.map((each) => ({ ...each, staysDuringDrain }));
        return { ...volume, record: { ...record, startChecks, standbys } };
      }),
    });
    assert.deepEqual(outline(planOf(layout, { state: checked })), [expected]);
  }
});

test('[PAT3] the volumes of one task move only if all have the same standby', () => {
  for (const [standby, expected] of [
    [1, 's0 data0,data1>s1'],
    [2, 's0 db0'],
    [undefined, 's0 db0'],
  ] as const) {
    const volumes = [
      { home: 0, standby: 1 },
      { home: 0, standby },
    ];
    const plan = planOf({ servers: [DUE, CURRENT, CURRENT], volumes }, { state: shared });
    assert.deepEqual(outline(plan), [expected]);
  }
});

test('[PAT4] the plan says what moves, waits, pauses or does not return', () => {
  const world = new World({ servers: THREE, volumes: [{ home: 0, standby: 1 }, { home: 0 }] });
  world.server('s0').packages = ['libc6', 'linux-image-amd64', 'docker.io'];
  assert.deepEqual(planOf(world).text.split('\n').slice(0, 4), [
    'NODE   ROLE      PACKAGES             EFFECTS',
    's1     manager   1',
    's2     manager   1',
    's0     leader    3, with the kernel   data0 moves to its standby on s1; db1 waits until it returns',
  ]);
  const placement = Placement.create({ constraints: ['node.hostname==s0'] });
  assert.match(
    planOf(world, { state: withTaskSpec('web', { placement }) }).text,
    /db1, web wait until/,
  );
  assert.match(
    planOf(world, { state: withTaskSpec('web', NO_RESTART) }).text,
    /Warning: patching s0 stops a task of service web, which is not replaced/,
  );
  assert.match(
    planOf({ servers: [DUE], volumes: [] }).text,
    /not drained, because .*; web waits until it returns\nNote: with fewer than three managers/,
  );
});

test('[PAT4] the plan refuses a node that does not serve, a loss of quorum, autolock and a refused drain', () => {
  const world = new World({ servers: THREE, volumes: [] });
  assert.match(planOf(world, { hasAutolock: true }).obstacles.join(), /^s0: with autolock/);
  const consequences = [Consequence.create({ severity: 'refusal', text: 'data would be lost' })];
  assert.deepEqual(
    planOf(world, { servers: (all) => all.slice(0, 1).map((each) => ({ ...each, consequences })) })
      .obstacles,
    ['s0: data would be lost'],
  );
  world.server('s2').isUp = false;
  assert.match(planOf(world).obstacles.join('\n'), /^s2: node s2 is down$/m);
  assert.match(
    planOf(world, { servers: (all) => all.slice(0, 2) }).obstacles.join(),
    /would lose quorum/,
  );

  const progress = { restore: ACTIVE, baseline: baselineOf(world.state()) };
  Object.assign(world.server('s2'), { availability: DRAIN, note: progressText('s2', progress) });
  const continued = planOf(world);
  assert.deepEqual([continued.obstacles, outline(continued)], [[], ['s2', 's1', 's0']]);
});
