import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../../test/support/fast-check.ts';
import { ClientError } from '../../../../shared/client/errors.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { CommandError, ExitCode } from '../../command-error.ts';
import { claimAll } from '../claim.ts';
import { planPatch } from './plan.ts';
import { runPatch } from './run.ts';
import { type Caller, type FakeServer, type Fault, type Layout, World } from './testing/world.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;
const DUE = { isDue: true };
/** The database is on the leader, as in the production guide. */
const USUAL: Layout = { servers: [DUE, DUE, DUE], volumes: [{ home: 0, standby: 1 }, { home: 0 }] };

class Killed extends Error {}

const direct: Caller = async (_, work) => work();

/** The client is killed, or loses its connection once, before or after one of its calls has taken effect. */
function interrupted(kind: 'killed' | 'lost', point: number): Caller {
  let points = 0;
  const pass = (): void => {
    points += 1;
    if (kind === 'killed' && points >= point) throw new Killed();
    if (points === point) throw new ClientError('failed', 'connection lost');
  };
  return async (_, work) => {
    pass();
    const result = work();
    pass();
    return result;
  };
}

let runs = 0;

/** The command, from its plan on. */
async function patch(world: World, call = direct): Promise<readonly string[]> {
  while (world.servers.some(({ job }) => job === undefined)) world.advance(1000);
  const owner = `run ${(runs += 1)}`;
  const hostOf = ({ id }: { readonly id: string }) => world.hostFor(id, owner, call);
  const claimed = world.servers.map(hostOf);
  await claimAll(claimed);
  const state = world.state();
  const plan = planPatch(state, world.survey(state), { leavesVolumes: false, hasAutolock: false });
  assert.deepEqual(plan.obstacles, []);
  const options = { timeoutMs: 30_000, hostOf, claimed, skipped: [], report: () => {} };
  return runPatch(world.controlFor(call), plan, state, options);
}

/** Whether the run has finished. */
const attempt = (world: World, call?: Caller): Promise<boolean> =>
  patch(world, call).then(
    () => true,
    (error: unknown) => {
      if ([Killed, CommandError, ClientError].some((kind) => error instanceof kind)) return false;
      throw error;
    },
  );

/** A world that checks the rules after every change, and a check of its final state. */
function watched(layout: Layout): { world: World; assertPatched: () => void } {
  const world = new World(layout);
  const { servers, volumes, tasks } = world;
  const original = servers.map(({ availability }) => availability);
  const serving = tasks.filter((task) => world.isReady(task));
  const guarded = volumes.filter((volume) => world.isProtected(volume));
  const isOut = (server: FakeServer, at: number): boolean =>
    !server.isUp || server.job === undefined || server.availability !== original[at];
  const assertRecovered = (): void => {
    assert.ok(
      serving.every((task) => world.isReady(task)),
      'every service serves again',
    );
    assert.ok(
      guarded.every((each) => world.isProtected(each)),
      'failover is ready again',
    );
  };
  let current: FakeServer | undefined;
  world.check = () => {
    const out = servers.filter(isOut);
    assert.ok(out.length <= 1, 'at most one server is out');
    assert.ok(
      volumes.every(({ moves }) => moves <= 1),
      'data moves at most once',
    );
    assert.ok(
      servers.every(({ reboots }) => reboots <= 1),
      'a server reboots at most once',
    );
    const noted = servers.filter(({ note }) => note !== '');
    assert.ok(noted.length <= 1, 'one server at a time');
    if (noted[0] !== undefined && noted[0] !== current) assertRecovered();
    current = noted[0] ?? current;
    for (const server of out.filter(({ job }) => job === undefined)) {
      const hasOthers = servers.some((each) => each !== server && each.availability === ACTIVE);
      if (hasOthers)
        assert.ok(
          tasks.every((task) => task.server !== server),
          'it is empty',
        );
    }
  };
  const assertPatched = (): void => {
    assertRecovered();
    assert.deepEqual(
      servers.map(({ packages, reboots, note, availability }) => [
        packages,
        reboots,
        note,
        availability,
      ]),
      layout.servers.map(({ isDue }, at) => [[], Number(isDue), '', original[at]]),
    );
  };
  return { world, assertPatched };
}

test('[PAT5][PAT8] a run patches every server, rebalances once, and says what was down; a second one does nothing', async () => {
  const { world, assertPatched } = watched(USUAL);
  const calls: string[] = [];
  const logged: Caller = async (name, work) => {
    if (/^(?:begin|end|download|withdraw|rebalance)/.test(name)) calls.push(name);
    return work();
  };
  const lines = await patch(world, logged);
  assertPatched();
  const rest = ['withdraw', 'beginDrain', 'beginInstall', 'beginReboot', 'endDrain'];
  const plain = ['download', ...rest];
  assert.deepEqual(calls, [...plain, ...plain, 'download', 'beginMove', ...rest, 'rebalance']);
  assert.deepEqual(
    world.volumes.map(({ home }) => home.id),
    ['s1', 's0'],
  );
  assert.match(
    lines.join('\n'),
    /^db1 was down for \d+s\.\n(?:(?:db0|web) was down for 2s\.\n?){2}$/,
  );
  calls.length = 0;
  assert.deepEqual(await patch(world, logged), []);
  assert.deepEqual(calls, []);
});

test('a single server is not drained, and its services count as down while it reboots', async () => {
  const world = new World({ servers: [DUE], volumes: [] });
  world.check = () => assert.equal(world.server('s0').availability, ACTIVE);
  assert.match((await patch(world)).join(), /^web was down for \d\ds\.$/);
});

for (const kind of ['killed', 'lost'] as const) {
  test(`[PAT7] the repeated command finishes if the client is ${kind} before or after any call`, async () => {
    let points = 0;
    await patch(new World(USUAL), (name, work) => ((points += 2), direct(name, work)));
    for (let point = 1; point <= points; point += 1) {
      const { world, assertPatched } = watched(USUAL);
      if (!(await attempt(world, interrupted(kind, point)))) await patch(world);
      assertPatched();
    }
  });
}

const FAILURES: readonly (readonly [Fault, RegExp, ExitCode, drained: readonly string[]])[] = [
  [
    'install',
    /^cannot install the packages on s1.*\n {2}E: broken\ns1 is no longer drained/,
    ExitCode.FAILED,
    [],
  ],
  ['boot', /^s1 has not returned after 30s: .*\ns1 stays drained/, ExitCode.TIMEOUT, ['s1']],
  [
    'move',
    /^cannot move volume data0 to s1: the disk is full\. .*--leave-volumes/,
    ExitCode.FAILED,
    [],
  ],
  [
    'start',
    /^cannot drain s0: service web has 0 of 1 tasks ready\n.*^web has been down/ms,
    ExitCode.FAILED,
    [],
  ],
];

for (const [fault, message, exitCode, drained] of FAILURES) {
  test(`[PAT6][PAT9][PAT12] a failed ${fault} stops the run, which continues after the repair`, async () => {
    const { world, assertPatched } = watched(USUAL);
    world.fault = fault;
    await assert.rejects(patch(world), { message, exitCode });
    assert.deepEqual(
      world.servers.flatMap(({ id, availability }) => (availability === DRAIN ? id : [])),
      drained,
    );
    world.fault = undefined;
    await patch(world);
    assertPatched();
  });
}

test('[PAT9] a run that another has taken over changes nothing more', async () => {
  const world = new World(USUAL);
  const overtaken: Caller = async (name, work) => {
    if (name === 'whyNotBooted') for (const server of world.servers) server.owner = 'other';
    return work();
  };
  await assert.rejects(patch(world, overtaken), /another run has taken over\nThe run has stopped/);
  assert.equal(world.server('s1').availability, DRAIN);
  assert.deepEqual(
    world.servers.map(({ reboots }) => reboots),
    [0, 1, 0],
  );
});

const layouts = fc.integer({ min: 1, max: 4 }).chain((count) => {
  const availability = fc.constantFrom(ACTIVE, ACTIVE, ACTIVE, PAUSE, DRAIN);
  const index = fc.nat(count - 1);
  const volume = fc
    .record({ home: index, standby: fc.option(index, { nil: undefined }) })
    .filter(({ home, standby }) => home !== standby);
  const server = fc.record({ isDue: fc.constantFrom(true, true, false), availability });
  return fc.record({
    servers: fc.array(server, { minLength: count, maxLength: count }),
    volumes: fc.array(volume, { maxLength: 3 }),
  });
});

const troubles = fc.record({
  kind: fc.constantFrom('killed', 'lost'),
  point: fc.nat(29).chain((tens) => fc.integer({ min: 10 * tens + 1, max: 10 * tens + 10 })),
  fault: fc.constantFrom(undefined, undefined, 'install', 'boot', 'move', 'start'),
  pauseMs: fc.constantFrom(0, 1000, 20_000),
});

test('[PAT5][PAT7] after any failures and kills, at most one server is out, data moves at most once, and the command finishes', () =>
  fc.assert(
    fc.asyncProperty(layouts, fc.array(troubles, { maxLength: 4 }), async (layout, all) => {
      const { world, assertPatched } = watched(layout);
      for (const { kind, point, fault, pauseMs } of all) {
        // The command does not begin while a server is off.
        world.fault = undefined;
        while (world.servers.some(({ job }) => job === undefined)) world.advance(1000);
        world.fault = fault;
        await attempt(world, interrupted(kind, point));
        world.advance(pauseMs);
      }
      world.fault = undefined;
      await patch(world);
      assertPatched();
    }),
    { numRuns: 300 },
  ));

test('[PAT10] a volume and its standby change places', async () => {
  const world = new World(USUAL);
  await patch(world);
  const [{ home, standby } = assert.fail()] = world.volumes;
  assert.deepEqual([home.id, standby?.id], ['s1', 's0']);
});
