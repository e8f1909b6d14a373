import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandError, ExitCode } from '../../../src/main/cli/command-error.ts';
import type { Interrupt } from '../../../src/main/cli/hosts/patch/run.ts';
import { unfinishedPatches } from '../../../src/main/status/problems/nodes/unfinished-patches.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { longTest, RUNS_LONG } from '../../support/long.ts';
import { type CommandOptions, direct, patch } from './command.ts';
import { Invariants } from './invariants.ts';
import { CURRENT, database, DUE, type Layout } from './layout.ts';
import type { Caller } from './machine.ts';
import { Site } from './site.ts';
import { Attempt, type Trouble } from './trouble.ts';
import { drain } from '../../../src/main/cli/volume/drain.ts';
import { FakeTerminal } from '../../../src/main/cli/testing/control-socket.ts';

const { DRAIN } = NodeSpecAvailability;
const { FAILED, TIMEOUT } = ExitCode;

/** The database is on the leader, as in the production guide. */
const USUAL: Layout = {
  servers: [DUE, DUE, DUE],
  stacks: {
    a: database('n1', 'n2'),
    b: database('n1'),
    c: { services: { web: {} }, home: 'n2' },
  },
};

const drainedIn = (site: Site): readonly string[] =>
  site.servers.filter((server) => site.availabilityOf(server) === DRAIN).map(({ id }) => id);

/** The nodes with the problem `patch-unfinished`. */
async function unfinishedIn({ cluster }: Site): Promise<string> {
  const { found } = await unfinishedPatches(cluster.stage).read();
  return found.map(({ objectId }) => objectId).join();
}

test('[PAT5][PAT10] a run patches every server, swaps a volume with its standby, and says what was down; a second one does nothing', async () => {
  using site = await new Site(USUAL).open();
  const invariants = new Invariants(site);
  const calls: string[] = [];
  const call: Caller = async (name, work) => {
    if (/^(?:begin|download|Move$|Drain$)/.test(name)) calls.push(name);
    return work();
  };
  const lines = await patch(site, {
    call,
    onPlan: invariants.onPlan,
    onReport: invariants.onReport,
  });
  invariants.checkPatched();
  const rest = ['Drain', 'beginInstall', 'beginReboot'];
  assert.deepEqual(calls, ['download', ...rest, 'download', ...rest, 'download', 'Move', ...rest]);
  assert.deepEqual([site.homeOf('a_data'), site.homeOf('b_data')], ['n2', 'n1']);
  const standbys = site.cluster.record('a_data').standbys.map(({ place }) => place?.nodeId);
  assert.deepEqual(standbys, ['n1']);
  assert.match(
    lines.join('\n'),
    /^b_db was down for \d\ds\.\n(?:(?:a_db|c_web) was down for \ds\.\n?){2}$/,
  );
  calls.length = 0;
  assert.deepEqual([await patch(site, { call }), calls], [[], []]);
});

test('[PAT8] the services that start first are spread again after the last server', async () => {
  const services = { web: { replicas: 2, startsFirst: true }, worker: { replicas: 2 } };
  using site = await new Site({ servers: [DUE, DUE], stacks: { a: { services } } }).open();
  await patch(site);
  await site.cluster.pass(10);
  assert.deepEqual(site.cluster.where('a_web'), ['n1', 'n2']);
  assert.deepEqual(site.cluster.where('a_worker'), ['n2', 'n2']);
});

test('[PAT16] a refused reboot is repeated, and the services of a single server count as down only while it reboots', async () => {
  using site = await new Site({ servers: [DUE], stacks: { a: database('n1') } }).open();
  let refusals = 0;
  site.server('n1').machine.fails = (fault) => fault === 'reboot' && (refusals += 1) <= 25;
  site.server('n1').machine.onJob = () => assert.deepEqual(drainedIn(site), []);
  assert.match((await patch(site)).join(), /^a_db was down for [34]\ds\.$/);
  assert.equal(refusals, 26);
});

test('[PAT16] a refused reboot is not repeated while another manager is down', async () => {
  using site = await new Site({ servers: [CURRENT, DUE, CURRENT], stacks: {} }).open();
  const invariants = new Invariants(site);
  const other = site.server('n3');
  let reboots = 0;
  site.server('n2').machine.fails = (fault) => {
    if (fault !== 'reboot' || (reboots += 1) > 1) return false;
    other.shutDown();
    site.world.after(30_000, () => other.boot());
    return true;
  };
  await patch(site, invariants);
  invariants.checkPatched();
  assert.equal(reboots, 2);
});

test('[PAT17] a server is not taken out while a user moves a volume to it', async () => {
  const layout = { servers: [CURRENT, DUE, CURRENT], stacks: { a: database('n1') } };
  using site = await new Site(layout).open();
  const call: Caller = async (name, work) => {
    if (name === 'download') await site.cluster.move('n2', 'a_data');
    return work();
  };
  await patch(site, { call });
  assert.deepEqual([site.homeOf('a_data'), site.cluster.where('a_db')], ['n2', ['n2']]);
});

const FAILURES: readonly (readonly [
  Trouble['fault'],
  RegExp,
  ExitCode,
  drained: readonly string[],
])[] = [
  [
    'install',
    /^cannot install the packages on n2.*\n {2}E: broken\nn2 is no longer drained/,
    FAILED,
    [],
  ],
  ['boot', /^n2 has not returned after 2m: .*\nn2 stays drained/, TIMEOUT, ['n2']],
  [
    'engine',
    /^cannot start a test container on n2 after its patch: OCI .*\nn2 stays drained/,
    FAILED,
    ['n2'],
  ],
  ['move', /^cannot move volume a_data to n2: .*the disk is full.*--leave-volumes/, FAILED, []],
  [
    'start',
    /^cannot drain n2: service c_web has 0 of 1 tasks ready.*\nn2 is no longer drained/,
    FAILED,
    [],
  ],
];

for (const [fault, message, exitCode, drained] of RUNS_LONG ? FAILURES : FAILURES.slice(0, 2)) {
  test(`[PAT6][PAT9][PAT11][PAT12] a failed ${fault} stops the run, which continues after the repair`, async () => {
    using site = await new Site(USUAL).open();
    const invariants = new Invariants(site);
    const attempt = new Attempt(site, invariants, { fault });
    await attempt.run();
    assert.ok(attempt.error instanceof CommandError);
    assert.match(attempt.error.message, message);
    assert.deepEqual([attempt.error.exitCode, drainedIn(site)], [exitCode, drained]);
    assert.match(await unfinishedIn(site), /^n\d$/);
    attempt.repair();
    await site.cluster.pass(15);
    assert.equal(await new Attempt(site, invariants).run(), 'patched');
    invariants.checkPatched();
  });
}

const NEEDED: Layout = {
  servers: [CURRENT, DUE, CURRENT],
  stacks: {
    a: { ...database('n2', 'n3'), volumes: { data: { failover: 'auto' } } },
    b: { services: { edge: { address: 'host port' } }, home: 'n2' },
  },
};

for (const [fault, cause] of [
  [
    'engine',
    /because it cannot start a container\.\nThese services wait for it: a_db, b_edge\nAfter/,
  ],
  [
    'boot',
    /because its node does not respond\.\n.*: a_db, b_edge\n.*skein volume failover a_data\n/,
  ],
] as const) {
  test(`[PAT12][PAT15] after a failed ${fault} the server stays drained although services wait, until the next run`, async () => {
    using site = await new Site(NEEDED).open();
    const invariants = new Invariants(site);
    const attempt = new Attempt(site, invariants, { fault });
    await attempt.run({ leavesVolumes: true });
    await site.cluster.pass(120);
    invariants.checkEnd();
    assert.match(attempt.error?.message ?? '', cause);
    assert.deepEqual([site.homeOf('a_data'), site.cluster.where('b_edge')], ['n2', []]);
    attempt.repair();
    await site.cluster.pass(15);
    assert.match((await patch(site)).join('\n'), /^b_edge was down for at least \d+s\.$/m);
    invariants.checkPatched();
  });
}

test('[PAT9][PAT12] a run that another has taken over changes nothing more', async () => {
  using site = await new Site(USUAL).open();
  const call: Caller = async (name, work) => {
    if (name === 'whyNotBooted') for (const { machine } of site.servers) machine.owner = 'other';
    return work();
  };
  await assert.rejects(patch(site, { call }), /another run has taken over\n(?!n2 )/);
  assert.deepEqual(drainedIn(site), ['n2']);
  assert.deepEqual(
    site.servers.map(({ machine }) => machine.reboots),
    [0, 1, 0],
  );
});

for (const [step, text] of [
  ['downloading', /^The patch of n2 was interrupted\. Run the command again/],
  ['installing', /^The patch of n2 was interrupted\. n2 stays drained, /],
] as const) {
  test(`[PAT13] Ctrl-C while ${step} names the server, and the run goes no further`, async () => {
    using site = await new Site(USUAL).open();
    const ended = Promise.withResolvers<never>();
    let interrupt: Interrupt | undefined;
    const options: CommandOptions = {
      onServer: (given) => (interrupt = given),
      onReport: (_, line) => {
        if (line === step) void interrupt?.().then((said) => ended.reject(new Error(said)));
      },
    };
    await assert.rejects(patch(site, options, ended.promise), { message: text });
    const expected = step === 'installing' ? ['n2'] : [];
    assert.deepEqual([await unfinishedIn(site), drainedIn(site)], [expected.join(), expected]);
    await site.cluster.pass(120);
    assert.deepEqual([site.server('n2').machine.reboots, drainedIn(site)], [0, expected]);
    await patch(site);
    assert.deepEqual([await unfinishedIn(site), drainedIn(site)], ['', []]);
  });
}

for (const interruption of ['killed', 'lost'] as const) {
  longTest(
    `[PAT7] the repeated command finishes if the client is ${interruption} before or after any change`,
    async () => {
      for (let point = 1; ; point += 1) {
        using site = await new Site(USUAL).open();
        const invariants = new Invariants(site);
        const attempt = new Attempt(site, invariants, { interruption, point });
        if ((await attempt.run()) !== 'patched') {
          await site.untilUp();
          assert.equal(await new Attempt(site, invariants).run(), 'patched', `at point ${point}`);
        }
        invariants.checkPatched();
        if (attempt.struck.size === 0) return assert.ok(point > 50, 'too few points were tried');
      }
    },
  );
}

/** None of its services starts a second time, and most have no other server. */
async function withBrokenPreview(): Promise<Site> {
  const services = {
    web: {},
    db: { volumes: ['data'] },
    cache: { volumes: ['pinned'] },
    files: { path: { servers: ['n2'], isWritten: true } },
    seed: { life: 'not restarted' },
  } as const;
  const volumes = { data: {}, pinned: { isPinned: true } };
  const stacks = {
    c: { services: { web: {} }, home: 'n2' },
    pr: { services, volumes, home: 'n2', isPreview: true },
  };
  const site = await new Site({ servers: [CURRENT, DUE, CURRENT], stacks }).open();
  site.crashes = (service) => service.startsWith('pr_');
  return site;
}

test('[PRV22] a broken preview holds up no patch, and is in neither its plan nor its report', async () => {
  using site = await withBrokenPreview();
  const named: string[] = [];
  const lines = await patch(site, {
    onPlan: ({ steps }) =>
      void named.push(
        ...steps.flatMap((each) => [...each.waiting, ...each.moving, ...each.warnings]),
      ),
  });
  assert.ok(named.includes('c_web'));
  assert.doesNotMatch([...named, ...lines].join('\n'), /pr_/);
  assert.deepEqual([drainedIn(site), await patch(site)], [[], []]);
});

/** Resolves with what the command has printed. */
async function drainN2(site: Site, timeoutMs = 120_000, yes = false): Promise<string> {
  const terminal = new FakeTerminal();
  const options = { nodeId: 'n2', name: 'n2', leaveVolumes: false, detach: false, yes };
  await site.cluster.during(
    drain(site.connect(direct), terminal, { ...options, quiet: true, timeoutMs }),
  );
  return terminal.stderr;
}

test('[PRV22] a drain mentions a broken preview, and neither needs consent nor fails', async () => {
  using site = await withBrokenPreview();
  const printed = await drainN2(site);
  assert.match(printed, /^Note: service pr_cache stops and waits/m);
  assert.doesNotMatch(printed, /Warning/);
  assert.deepEqual([drainedIn(site), site.homeOf('pr_data') === 'n2'], [['n2'], false]);
});

const SHOP: Layout = {
  servers: [CURRENT, DUE, CURRENT],
  stacks: {
    s: {
      services: { db: { volumes: ['data'] }, web: { dependsOn: ['db'] } },
      volumes: { data: {} },
      home: 'n2',
    },
  },
};

test('[SVC122] [SVC125] a drain and a patch fail, and stop nothing, if no other node can start the tasks', async () => {
  const stateless: Layout = {
    ...SHOP,
    stacks: { s: { services: { db: {}, web: {} }, home: 'n2' } },
  };
  for (const [command, layout] of [
    [drainN2, SHOP],
    [drainN2, stateless],
    [patch, stateless],
  ] as const) {
    using site = await new Site(layout).open();
    for (const id of ['n1', 'n3']) site.server(id).engine.rejection = 'No such image: web';
    const where = () => ['s_db', 's_web'].map((name) => site.cluster.where(name));
    assert.deepEqual(where(), [['n2'], ['n2']]);
    await assert.rejects(command(site), /keeps running there, .*No such image/);
    await site.cluster.pass(60);
    assert.deepEqual(where(), [['n2'], ['n2']]);
  }
});

test('[VMOV40] a move that is given up stops its task only with consent', async () => {
  for (const yes of [false, true]) {
    using site = await new Site(SHOP).open();
    for (const runner of ['n1', 'n3'].map((id) => site.cluster.runner(id)))
      runner.failure = () => 'no space left on device';
    await assert.rejects(drainN2(site, 300_000, yes), yes ? /Its tasks wait/ : /keep running/);
    await site.cluster.pass(60);
    assert.deepEqual(site.cluster.where('s_db'), yes ? [] : ['n2']);
  }
});

const WITH_PREVIEW: Layout = {
  servers: [CURRENT, CURRENT, CURRENT],
  stacks: {
    pr: {
      services: { db: { volumes: ['data'] }, web: { dependsOn: ['db'] } },
      volumes: { data: {} },
      home: 'n2',
      isPreview: true,
    },
  },
};

test('[PRV22] [SVC125] a drain returns when the tasks of a preview run again', async () => {
  using site = await new Site(WITH_PREVIEW).open();
  await drainN2(site);
  for (const name of ['pr_db', 'pr_web']) assert.match(site.cluster.where(name).join(), /^n[13]$/);
});

test('[PRV22] a preview that is still starting at the timeout is named, and fails no drain', async () => {
  using site = await new Site({
    ...WITH_PREVIEW,
    stacks: { pr: { services: { web: {} }, home: 'n2', isPreview: true } },
  }).open();
  for (const id of ['n1', 'n3']) site.server(id).engine.staysStarting = () => true;
  assert.match(await drainN2(site, 60_000), /^Note: .* service pr_web, .* is still starting/m);
});
