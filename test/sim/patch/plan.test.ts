import assert from 'node:assert/strict';
import { test } from 'node:test';
import { baselineOf } from '../../../src/main/cli/hosts/patch/baseline.ts';
import {
  hasSameEffects,
  type Plan,
  planPatch,
  type Server,
} from '../../../src/main/cli/hosts/patch/plan.ts';
import { progressText } from '../../../src/main/cli/hosts/patch/progress.ts';
import { readState, type State } from '../../../src/main/cli/hosts/patch/state.ts';
import { Consequence } from '../../../src/shared/wire/gen/consequences.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { direct, planOf } from './command.ts';
import { CURRENT, database, DUE, type Layout, type StackLayout } from './layout.ts';
import { Site } from './site.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;
const THREE = [DUE, DUE, DUE];
const COPIED = { failover: 'manual' } as const;

/** Such as `n1 a_data>n2 b_db`: the server, its moves, and the services that wait. */
const outline = ({ steps }: Plan): readonly string[] =>
  steps.map(({ node, moves, waiting }) =>
    [
      node.id,
      ...moves.map(({ volumes, target }) => {
        const names = volumes.map(({ name }) => name).toSorted();
        return `${names.join()}>${target.id}`;
      }),
      ...waiting,
    ].join(' '),
  );

async function outlineOf(layout: Layout): Promise<readonly string[]> {
  using site = await new Site(layout).open();
  return outline(await planOf(site));
}

/** Only its home is due, and n2 is its standby. */
const onFirst = (stack: StackLayout): Layout => ({
  servers: [DUE, CURRENT, CURRENT],
  stacks: { a: { ...stack, home: 'n1', standby: 'n2' } },
});

const stateOf = (site: Site) => site.cluster.during(readState(site.connect(direct)));

test('[PAT1] a server is due for an upgrade, for a change since its boot, or for the end of an earlier run', async () => {
  using site = await new Site({ servers: [CURRENT, CURRENT, CURRENT, DUE], stacks: {} }).open();
  site.server('n2').machine.hasChangedSinceBoot = true;
  const progress = { restore: undefined, baseline: baselineOf(await stateOf(site)) };
  site.server('n3').machine.note = progressText('n3', progress);
  site.server('n1').machine.note = progressText('a former node', progress);
  const { steps, current } = await planOf(site);
  assert.deepEqual(
    steps.map(({ node, reboots }) => [node.id, reboots]),
    [
      ['n3', false],
      ['n2', true],
      ['n4', true],
    ],
  );
  assert.deepEqual(
    current.map(({ id }) => id),
    ['n1'],
  );
});

test('[PAT2] servers with data or with tasks that wait come last, and after their standby where that is possible', async () => {
  for (const [stacks, expected] of [
    [{}, ['n2', 'n3', 'n1']],
    [{ a: { services: { web: { notOn: ['n1', 'n3'] } } } }, ['n3', 'n1', 'n2 a_web']],
    [{ a: database('n2', 'n1') }, ['n3', 'n1', 'n2 a_data>n1']],
    [
      { a: database('n2', 'n3'), b: database('n3', 'n1'), c: database('n1') },
      ['n1 c_db', 'n3 b_data>n1', 'n2 a_data>n3'],
    ],
    [{ a: database('n2', 'n3'), b: database('n3', 'n2') }, ['n1', 'n2 a_db', 'n3 b_data>n2']],
  ] as const)
    assert.deepEqual(await outlineOf({ servers: THREE, stacks }), expected);
});

test('[PAT3] data waits for its server unless it can move to a standby that is done', async () => {
  using site = await new Site(onFirst(database('n1', 'n2'))).open();
  const moving = await planOf(site);
  assert.deepEqual(outline(moving), ['n1 a_data>n2']);
  const waiting = [
    await planOf(site, { leavesVolumes: true }),
    await planOf(site, { skip: ['n2'] }),
  ];
  await site.cluster.setNode('n2', { availability: PAUSE });
  for (const plan of [...waiting, await planOf(site)]) {
    assert.deepEqual(outline(plan), ['n1 a_db']);
    assert.ok(!hasSameEffects(plan, moving));
  }
});

test('[PAT3] the volumes of a task move only if all of them can', async () => {
  const services = { db: { volumes: ['data', 'log'] } };
  for (const [log, expected] of [
    [COPIED, 'n1 a_data,a_log>n2'],
    [{ ...COPIED, isPinned: true }, 'n1 a_db'],
    [{}, 'n1 a_db'],
  ] as const) {
    const layout = onFirst({ services, volumes: { data: COPIED, log } });
    assert.deepEqual(await outlineOf(layout), [expected]);
  }
});

test('[PAT3] a task that is not restarted rules out the move of its volume only while it runs', async () => {
  for (const [life, expected] of [
    ['not restarted', 'n1 a_db'],
    ['migration', 'n1 a_data>n2'],
  ] as const) {
    const services = {
      job: { volumes: ['data'], life },
      db: { volumes: ['data'], dependsOn: ['job'] },
    };
    assert.deepEqual(await outlineOf(onFirst({ services, volumes: { data: COPIED } })), [expected]);
  }
});

test("[PAT3] another service's pinned volume does not hold the database", async () => {
  const services = { db: { volumes: ['data'] }, web: { volumes: ['files'] } };
  const volumes = { data: {}, files: { isPinned: true } };
  assert.deepEqual(await outlineOf(onFirst({ services, volumes, hasCopies: true })), [
    'n1 a_data>n2 a_web',
  ]);
});

test('[PAT4] the plan says what moves, waits, pauses or does not return', async () => {
  const services = {
    proxy: { address: 'host port' },
    fixed: { notOn: ['n2', 'n3'] },
    import: { life: 'not restarted' },
    web: {},
    store: { volumes: ['files'] },
    sidecar: { beside: 'store' },
    db: { volumes: ['data'] },
    worker: { volumes: ['data'], graceS: 3600 },
  } as const;
  using site = await new Site(onFirst({ services, volumes: { data: COPIED, files: {} } })).open();
  const { text } = await planOf(site);
  for (const expected of [
    /^n1 +leader +1 +a_data .*moves to its standby on n2; a_fixed, a_proxy, a_sidecar, a_store wait until it returns$/m,
    /Warning: service a_proxy stops and waits until node n1 is active again: it is reached at the address/,
    /Warning: patching n1 stops a task of service a_import, which is not replaced/,
    /Note: the tasks of a_db, a_web, a_worker are replaced on other servers/,
    /may take 1h \(the stop grace period of a_worker\)/,
  ])
    assert.match(text, expected);
});

test('[PAT4] the plan says that a single server is not drained', async () => {
  using site = await new Site({ servers: [DUE], stacks: { a: database('n1') } }).open();
  assert.match(
    (await planOf(site)).text,
    /not drained, because .*; a_db waits until it returns\nNote: with fewer than three managers/,
  );
});

test('[PAT4] the plan refuses a node that does not serve, a loss of quorum, autolock and a refused drain', async () => {
  using site = await new Site({ servers: THREE, stacks: {} }).open();
  const state = await stateOf(site);
  const [first = assert.fail()] = (await planOf(site)).steps;
  const options = { leavesVolumes: false, hasAutolock: false };
  assert.match(
    planPatch(state, [first], { ...options, hasAutolock: true }).obstacles.join(),
    /^n2: with autolock/,
  );
  const consequences = [Consequence.create({ severity: 'refusal', text: 'data would be lost' })];
  assert.deepEqual(planPatch(state, [{ ...first, consequences }], options).obstacles, [
    'n2: data would be lost',
  ]);

  site.server('n3').shutDown();
  await site.cluster.pass(30);
  await assert.rejects(planOf(site, { skip: ['n3'] }), /would lose quorum/);
  // The host of n3 would answer SSH.
  const down = await stateOf(site);
  const serversIn = (now: State): readonly Server[] =>
    now.nodes.map((node) => ({ ...first, node }));
  assert.match(
    planPatch(down, serversIn(down), options).obstacles.join('\n'),
    /^n3: node n3 is down/m,
  );

  await site.cluster.setNode('n3', { availability: DRAIN });
  const drained = await stateOf(site);
  const progress = { restore: ACTIVE, baseline: baselineOf(state) };
  const servers = serversIn(drained).map((each) =>
    each.node.id === 'n3' ? { ...each, progress } : each,
  );
  const continued = planPatch(drained, servers, options);
  assert.deepEqual([continued.obstacles, outline(continued)], [[], ['n3', 'n2', 'n1']]);
});

test('[PAT4] the plan refuses a paused node only if tasks would wait for it', async () => {
  using site = await new Site(onFirst(database('n1', 'n2'))).open();
  await site.cluster.setNode('n1', { availability: PAUSE });
  assert.deepEqual(outline(await planOf(site)), ['n1 a_data>n2']);
  await assert.rejects(
    planOf(site, { leavesVolumes: true }),
    /n1: it is paused, so the tasks of a_db would not start again; run "skein node update --availability active n1" first/,
  );
});
