import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Consequence, DrainEffects, TaskFate } from '../../../../shared/wire/gen/consequences.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { baselineOf } from './baseline.ts';
import { planText } from './plan-text.ts';
import { hasSameEffects, type Plan, type PlanOptions, planPatch, type Server } from './plan.ts';
import { progressText } from './progress.ts';
import { type Layout, World } from './testing/world.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;
const DUE = { isDue: true };
const CURRENT = { isDue: false };
const THREE = [DUE, DUE, DUE];

type Changes = Partial<PlanOptions> & {
  readonly servers?: (servers: readonly Server[]) => readonly Server[];
};

function planOf(from: World | Layout, changes: Changes = {}): Plan & { readonly text: string } {
  const world = from instanceof World ? from : new World(from);
  const state = world.state();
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
    planOf(layout, { servers: (all) => all.filter(({ node }) => node.id !== 's1') }),
    planOf({ ...layout, servers: [DUE, { ...CURRENT, availability: PAUSE }, CURRENT] }),
  ]) {
    assert.deepEqual(outline(plan), ['s0 db0']);
    assert.ok(!hasSameEffects(plan, planOf(layout)));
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
  const effects = DrainEffects.create({
    services: [
      { service: 'proxy', fate: TaskFate.WAITS, isDown: true, cause: 'it has its address' },
      { service: 'import', fate: TaskFate.ENDS, cause: 'its restart condition is none' },
      { service: 'web', fate: TaskFate.MOVES },
      { service: 'db0', fate: TaskFate.WAITS, volumeIds: ['data0'] },
    ],
    moves: [
      {
        volumeIds: ['data0'],
        nodeId: 's1',
        stopGracePeriod: { seconds: 3600 },
        slowestService: 'worker',
      },
    ],
  });
  const { text } = planOf(world, {
    servers: (all) => all.map((each, at) => (at === 0 ? { ...each, effects } : each)),
  });
  for (const expected of [
    /data0 moves to its standby on s1; proxy waits until it returns/,
    /Warning: service proxy stops and waits until node s0 is active again: it has its address/,
    /Warning: patching s0 stops a task of service import, which is not replaced/,
    /Note: the tasks of db0, web are replaced on other servers/,
    /may take 1h \(the stop grace period of worker\)/,
  ])
    assert.match(text, expected);
  assert.match(
    planOf({ servers: [DUE], volumes: [{ home: 0 }] }).text,
    /not drained, because .*; db0 waits until it returns\nNote: with fewer than three managers/,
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
