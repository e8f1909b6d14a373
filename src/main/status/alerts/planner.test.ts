import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { Random } from '../../../shared/kit/random.ts';
import { classOf, PROBLEM_CODES } from '../../../shared/model/monitoring/problems.ts';
import { durationOf, timestampOf } from '../../../shared/model/time.ts';
import { Alert, type AlertMessage, AlertState } from '../../../shared/wire/gen/alerts.ts';
import { Problem, SiteOutage } from '../../../shared/wire/gen/problems.ts';
import type { Outage } from './core/outage.ts';
import { FLAP_HOLD_MAX_MS, GIVE_UP_MS, Planner, timingOf } from './core/planner.ts';
import { delivered, dropped, failed, forgotten, OPEN_MAX, queued } from './core/state.ts';

const MINUTE = 60_000;
const STEP_MS = 5000;

const changesOf = ({ firing, resolved }: AlertMessage): string[] => [
  ...firing.map(({ key }) => `+${key}`),
  ...resolved.map(({ key }) => `-${key}`),
];

/** One alert with its webhook, in virtual time. */
class World {
  nowMs = 1_800_000_000_000;
  alert: Alert;
  state = AlertState.create();
  isComplete = true;
  /** `unrecorded`: the message arrives, but the leader changes before it has stored that. */
  webhook: 'up' | 'down' | 'unrecorded' = 'up';
  readonly problems = new Map<string, Problem>();
  outages: Outage[] = [];
  readonly reported = new Set<string>();
  readonly received: AlertMessage[] = [];
  readonly attemptsMs: number[] = [];
  #ids = 0;
  #planner: Planner;

  constructor(settings: Partial<Alert> = {}) {
    this.alert = Alert.create({ name: 'team', after: durationOf(2 * MINUTE), ...settings });
    this.#planner = this.elect();
  }

  get changes(): string[][] {
    return this.received.filter(({ type }) => type === 'problems').map(changesOf);
  }

  hostErrorMs = 0;

  elect(): Planner {
    return (this.#planner = new Planner(timingOf(this.alert), () => `m${(this.#ids += 1)}`));
  }

  add(key: string, fields: Partial<Problem> = {}): void {
    const since = timestampOf(this.nowMs);
    this.problems.set(key, Problem.create({ key, code: 'waiting', name: key, since, ...fields }));
  }

  run(ms: number): void {
    for (let left = ms; left > 0; left -= STEP_MS) this.#step();
  }

  #step(): void {
    this.nowMs += STEP_MS;
    const { alert, state, outages, isComplete, nowMs } = this;
    const reported = new Set(this.reported);
    const problems = isComplete ? [...this.problems.values()] : [];
    this.#planner.observe({ alert, state, problems, outages, reported, isComplete }, nowMs);
    const action = this.#planner.next({ alert, state }, nowMs + this.hostErrorMs);
    if (action?.kind === 'queue') this.state = queued(state, action.message);
    if (action?.kind === 'forget') this.state = forgotten(state, action.checksums);
    if (action?.kind === 'drop') this.state = dropped(state);
    if (action?.kind !== 'send') return;
    this.attemptsMs.push(nowMs);
    if (this.webhook === 'down') {
      this.state = failed(state, 'down', nowMs);
      return;
    }
    this.received.push(action.message);
    if (this.webhook === 'up') this.state = delivered(state, action.message, nowMs);
    else this.elect();
  }
}

test('[ALR1] problems that last are sent together and once, and so are their recoveries', () => {
  const world = new World();
  world.add('a');
  world.add('brief');
  world.run(20_000);
  world.add('b');
  world.run(90_000);
  world.problems.delete('brief');
  assert.deepEqual(world.changes, []);
  world.run(60 * MINUTE);
  assert.deepEqual(world.changes, [['+a', '+b']]);
  world.problems.clear();
  world.run(60 * MINUTE);
  assert.deepEqual(world.changes.slice(1), [['-a', '-b']]);
});

test("[TOK35] a message does not have a check's output", () => {
  const world = new World();
  world.add('a', { reason: 'dockerexec: unhealthy container; last check: "password"' });
  world.run(60 * MINUTE);
  const reasons = world.received.flatMap(({ firing }) => firing.map(({ reason }) => reason));
  assert.deepEqual(reasons, ['dockerexec: unhealthy container (details hidden)']);
});

test('[ALR1] failing requests and crashes are sent within a minute, unless the alert has a longer delay', () => {
  const [usual, late] = [new World(), new World({ after: durationOf(5 * MINUTE) })];
  for (const world of [usual, late]) {
    world.add('other');
    world.add('errors', { code: 'route-errors' });
    world.add('late', { code: 'crashing' });
    world.run(45_000);
  }
  assert.deepEqual([usual.changes, late.changes], [[['+errors', '+late']], []]);
});

test('[PRB25] a message begins with the nodes, and ends with the failed releases', () => {
  const world = new World();
  world.add('undone', { code: 'rolled-back' });
  world.run(5000);
  world.add('api');
  world.run(5000);
  world.add('node', { code: 'node-down' });
  world.run(10 * MINUTE);
  assert.deepEqual(world.changes, [['+node', '+api', '+undone']]);
  world.problems.clear();
  world.add('restart', { code: 'node-down' });
  world.run(110_000);
  assert.deepEqual(world.changes.slice(1), [['-node', '-api', '-undone']]);
});

test('[ALR1] the delay runs from the first evidence to the latest', () => {
  const world = new World();
  const since = timestampOf(world.nowMs);
  world.add('backup', { code: 'backup-failed', since, lastSeen: since });
  world.run(60 * MINUTE);
  assert.deepEqual(world.changes, []);
  world.add('backup', { code: 'backup-failed', since, lastSeen: timestampOf(world.nowMs) });
  world.run(MINUTE);
  assert.deepEqual(world.changes, [['+backup']]);
});

test('[ALR1] every code is sent if it lasts, and a loss at once', () => {
  const limitMs = { loss: 15_000, urgent: 45_000, ordinary: 160_000 };
  for (const code of PROBLEM_CODES) {
    const world = new World();
    world.add(code, { code });
    world.run(limitMs[classOf(code).urgency]);
    assert.deepEqual(world.changes, [[`+${code}`]]);
  }
});

test('[ALR16] a shorter delay never sends a problem later, however it flaps', (t) => {
  t.diagnostic(`SKEIN_SEED=${TEST_SEED}`);
  const random = new Random(TEST_SEED);
  const codes = ['crashing', 'waiting', 'data-lost'];
  for (let run = 0; run < (RUNS_LONG ? 150 : 30); run += 1) {
    const code = codes[run % codes.length] ?? assert.fail();
    const seconds = [0, 5, 30, 60, 119, 120, 121, 300, random.below(400)].toSorted((a, b) => a - b);
    const worlds = seconds.map((each) => new World({ after: durationOf(each * 1000) }));
    for (let phase = 0; phase < 12; phase += 1) {
      const [onMs, offMs] = [(1 + random.below(12)) * STEP_MS, random.below(16) * STEP_MS];
      for (const world of worlds) {
        world.add('a', { code });
        world.run(onMs);
        world.problems.clear();
        world.run(offMs);
      }
    }
    const times = worlds.map(({ received }) => received[0]?.createdMs ?? Number.MAX_VALUE);
    assert.deepEqual(
      times,
      times.toSorted((a, b) => a - b),
      `${code} after ${seconds.join()} s`,
    );
  }
});

test('[ALR2] a cause represents its symptoms, whose delay begins again when it ends', () => {
  const [all, some] = [new World(), new World({ only: ['waiting'] })];
  for (const world of [all, some]) {
    world.add('earlier');
    world.run(5 * MINUTE);
    world.add('node', { code: 'node-down' });
    for (const key of ['earlier', 'db']) world.add(key, { causedBy: 'node' });
    world.run(10 * MINUTE);
  }
  assert.deepEqual(some.changes, [['+earlier'], ['+db']]);
  all.problems.delete('node');
  all.add('db', { since: timestampOf(all.nowMs - 10 * MINUTE) });
  all.run(MINUTE);
  all.problems.delete('db');
  all.run(10 * MINUTE);
  assert.deepEqual(all.changes, [['+earlier'], ['+node'], ['-node']]);
});

test('[ALR2] a cause is due when its symptom is', () => {
  const world = new World();
  world.add('node', { code: 'node-down' });
  world.add('api', { code: 'crashing', causedBy: 'node' });
  world.run(45_000);
  assert.deepEqual(world.changes, [['+node']]);
});

test('[ALR2] a later crash is sent although its cause is open, unless that has named it', () => {
  const world = new World({ only: ['crashing'] });
  const crash = { code: 'crashing', kind: 'service' };
  world.add('mail', crash);
  world.add('worker', { ...crash, causedBy: 'mail' });
  world.run(60 * MINUTE);
  world.elect();
  world.add('api', { ...crash, causedBy: 'mail' });
  world.run(60 * MINUTE);
  assert.deepEqual(world.changes, [['+mail'], ['+api']]);
});

test('[ALR95] a new address is among the five that a message names, and a large outage is sent once', () => {
  const world = new World();
  const down = (count: number): void => {
    const names = Array.from({ length: count }, (_, index) => `s${index}`);
    const site = SiteOutage.create({
      services: names.map((name) => ({ name })),
      addresses: names.map((name) => ({ name: `${name}.test`, service: name })),
    });
    const outage = Problem.create({ key: 'o', code: 'outage' });
    world.outages = [{ ...outage, addresses: [], next: '', site }];
    world.run(5 * MINUTE);
  };
  for (const count of [7, 8, 1000]) down(count);
  assert.deepEqual(
    world.received.map(({ firing }) => firing[0]?.addresses[0]),
    ['s0.test', 's7.test', 's8.test'],
  );
  assert.ok(AlertState.encode(world.state).length < 2000);
});

test('[ALR2] the alert of a node names the services that have not recovered elsewhere', () => {
  const world = new World({ only: ['node-down'] });
  for (const id of ['n1', 'n2'])
    world.add(id, { code: 'node-down', objectId: id, reason: 'heartbeat failure' });
  for (const key of ['db', 'api', 'web']) world.add(key, { kind: 'service', causedBy: 'n1' });
  world.run(2 * MINUTE);
  world.problems.delete('web');
  world.run(5 * MINUTE);
  assert.deepEqual(
    world.received.flatMap(({ firing }) => firing.map(({ reason }) => reason)),
    [
      'heartbeat failure; it affects service api (waiting), service db (waiting)',
      'heartbeat failure',
    ],
  );
});

test('[ALR13] the cause of an outage is urgent, also for an alert that sends only its code', () => {
  const world = new World({ only: ['node-down'] });
  world.add('node', { code: 'node-down' });
  const outage = Problem.create({ key: 'outage', code: 'outage', causedBy: 'node' });
  world.outages = [{ ...outage, addresses: [], next: '', site: SiteOutage.create() }];
  world.run(45_000);
  assert.deepEqual(world.changes, [['+node']]);
});

test('[ALR14] nothing of a stack is resolved while it is down', () => {
  const world = new World();
  for (const stack of ['shop', 'blog']) world.add(stack, { code: 'route-errors', stack });
  world.run(MINUTE);
  world.problems.clear();
  world.run(20_000);
  const outage = Problem.create({ key: 'outage', code: 'outage', stack: 'shop' });
  world.outages = [{ ...outage, addresses: [], next: '', site: SiteOutage.create() }];
  world.run(10 * MINUTE);
  assert.deepEqual(world.changes.slice(1).flat().toSorted(), ['+outage', '-blog']);
  assert.deepEqual(
    world.received.at(-1)?.ongoing.map(({ key }) => key),
    ['outage'],
  );
  world.outages = [];
  world.run(10 * MINUTE);
  assert.deepEqual(world.changes.slice(-2).flat().slice(-2).toSorted(), ['-outage', '-shop']);
});

test('[ALR13] an older cause waits for its outage, unless the alert does not send outages', () => {
  for (const [only, expected] of [
    [[], [['+o', '+a']]],
    [['waiting'], [['+a']]],
  ] as const) {
    const world = new World({ only });
    world.add('a');
    world.run(MINUTE);
    const outage = Problem.create({ key: 'o', code: 'outage', name: 'shop', causedBy: 'a' });
    world.outages = [{ ...outage, addresses: [], next: '', site: SiteOutage.create() }];
    world.run(50_000);
    assert.deepEqual(world.changes, expected);
  }
});

test('[ALR13] short outages add up only if they have the same cause', () => {
  for (const [second, expected] of [
    ['a', [['+o']]],
    ['b', []],
  ] as const) {
    const world = new World();
    for (const causedBy of ['a', second]) {
      const outage = Problem.create({ key: 'o', code: 'outage', causedBy });
      world.outages = [{ ...outage, addresses: [], next: '', site: SiteOutage.create() }];
      world.run(20_000);
      world.outages = [];
      world.run(25_000);
    }
    assert.deepEqual(world.changes, expected);
  }
});

test('[ALR15] a reported problem is sent only if the alert names its code', () => {
  const [all, named] = [new World(), new World({ only: ['rolled-back'] })];
  for (const world of [all, named]) {
    world.add('a', { code: 'rolled-back' });
    world.reported.add('a');
    world.run(10 * MINUTE);
  }
  assert.deepEqual([all.changes, named.changes], [[], [['+a']]]);
  // A moment in which a service does not serve is no reason to send it.
  all.reported.clear();
  all.run(MINUTE);
  assert.deepEqual(all.changes, []);
  all.run(2 * MINUTE);
  assert.deepEqual(all.changes, [['+a']]);
});

test('[ALR3] a flapping problem is sent, but only a few times, also across elections', () => {
  for (const [onMs, offMs, most] of [
    [10_000, 10_000, 1],
    [3 * MINUTE, 2 * MINUTE, 3],
    [5 * MINUTE, 20 * MINUTE, 7],
  ] as const) {
    const world = new World();
    for (let ms = 0; ms < 360 * MINUTE; ms += onMs + offMs) {
      if (onMs > MINUTE) world.elect();
      world.add('a');
      world.run(onMs);
      world.problems.clear();
      world.run(offMs);
    }
    assert.equal(world.changes.length, most, `${onMs} ms on, ${offMs} ms off`);
    world.run(FLAP_HOLD_MAX_MS + MINUTE);
    assert.deepEqual(world.changes.at(-1), ['-a']);
  }
});

test('[ALR5] the problems of a node that is down are not over', () => {
  const world = new World({ only: ['disk-low'] });
  world.add('disk-low/node/n1', { code: 'disk-low' });
  world.run(5 * MINUTE);
  world.problems.clear();
  world.add('node-down/node/n1', { code: 'node-down' });
  world.run(10 * MINUTE);
  assert.equal(world.changes.length, 1);
  world.problems.clear();
  world.run(5 * MINUTE);
  assert.deepEqual(world.changes.at(-1), ['-disk-low/node/n1']);
});

test('[ALR5] a problem that changes its code is not over before its successor is sent', () => {
  const world = new World();
  world.add('crashing/service/s1', { kind: 'service', code: 'crashing' });
  world.run(5 * MINUTE);
  world.problems.clear();
  world.add('job-failed/service/s1', { kind: 'service', code: 'job-failed' });
  world.run(10 * MINUTE);
  assert.deepEqual(world.changes, [
    ['+crashing/service/s1'],
    ['+job-failed/service/s1'],
    ['-crashing/service/s1'],
  ]);
});

test('[ALR6] retries back off, and end after a day', () => {
  const world = new World();
  world.add('a');
  world.run(5 * MINUTE);
  world.webhook = 'down';
  world.problems.clear();
  world.run(GIVE_UP_MS + 60 * MINUTE);
  const [, ...attempts] = world.attemptsMs;
  const gaps = attempts.slice(1).map((ms, index) => (ms - (attempts[index] ?? 0)) / 1000);
  assert.deepEqual([...new Set(gaps)], [5, 10, 20, 40, 80, 160, 300]);
  assert.ok((attempts.at(-1) ?? 0) - (attempts[0] ?? 0) < GIVE_UP_MS);
  const { pending, open, error, failingSinceMs } = world.state;
  assert.deepEqual([pending, open, error, failingSinceMs], [undefined, [], 'down', attempts[0]]);
});

test('[ALR6] an alert does not report its own failure, but that of another', () => {
  const world = new World();
  for (const name of ['team', 'pager']) world.add(name, { code: 'alert-failing' });
  world.run(5 * MINUTE);
  assert.deepEqual(world.changes, [['+pager']]);
});

test('[ALR7] muting holds messages back, and heartbeats stop only for a problem that was sent', () => {
  const world = new World({ heartbeat: durationOf(MINUTE) });
  world.alert = { ...world.alert, mutedUntil: timestampOf(world.nowMs + 20 * MINUTE) };
  world.add('a');
  world.add('b');
  world.run(10 * MINUTE);
  world.problems.delete('b');
  world.run(10 * MINUTE - STEP_MS);
  assert.deepEqual([world.changes, world.received.length], [[], 20]);
  world.run(20 * MINUTE);
  assert.deepEqual(world.changes, [['+a']]);
  assert.equal(world.received.at(-1)?.type, 'problems');
  world.problems.clear();
  world.run(5 * MINUTE);
  assert.equal(world.received.at(-1)?.type, 'heartbeat');
});

test('[ALR7] stored times that are ahead are sent, and do not stop heartbeats', () => {
  const world = new World({ heartbeat: durationOf(MINUTE) });
  world.add('a', { code: 'clock', kind: 'cluster' });
  world.run(10 * MINUTE);
  assert.deepEqual(world.changes, [['+a']]);
  assert.equal(world.received.at(-1)?.type, 'heartbeat');
});

test('[ALR62] heartbeats continue when the clock is set in either direction', () => {
  const world = new World({ heartbeat: durationOf(MINUTE) });
  for (const [index, days] of [0, 100, 0, -365, 0].entries()) {
    world.hostErrorMs = days * 1440 * MINUTE;
    world.run(10 * MINUTE);
    assert.equal(world.received.length, 10 * (index + 1));
  }
});

test('[ALR12] the state fits a raft entry however many problems there are', () => {
  const world = new World();
  const long = '€'.repeat(400);
  const texts = { name: long, stack: long, reason: long, command: long };
  for (let index = 0; index < OPEN_MAX + 7; index += 1) world.add(`p${index}`, texts);
  world.run(4 * MINUTE);
  const [message, ...others] = world.received;
  assert.deepEqual([message?.firing.length, message?.omitted, others], [OPEN_MAX, 7, []]);
  assert.ok(AlertState.encode({ ...world.state, pending: message }).length < 400_000);
});

function disturb(world: World, random: Random): void {
  const key = `p${random.below(4)}`;
  const dice = random.below(12);
  if (dice < 3 && !world.problems.has(key)) world.add(key);
  else if (dice < 6) world.problems.delete(key);
  else if (dice === 6) {
    world.elect();
    world.isComplete = false;
  } else if (dice === 7) world.webhook = random.below(2) === 0 ? 'down' : 'unrecorded';
  else if (dice === 8) {
    const mutedUntil = timestampOf(world.nowMs + random.below(10 * MINUTE));
    world.alert = { ...world.alert, mutedUntil };
  } else [world.webhook, world.isComplete] = ['up', true];
}

test('[ALR1] [ALR4] [ALR5] under random faults, messages are true, alternate and converge', (t) => {
  const seed = TEST_SEED;
  t.diagnostic(`SKEIN_SEED=${seed}`);
  const random = new Random(seed);
  let total = 0;
  for (let run = 0; run < 30; run += 1) {
    const world = new World({ after: durationOf(random.below(4) * MINUTE) });
    const { afterMs } = timingOf(world.alert);
    for (let step = 0; step < 1500; step += 1) {
      if (random.below(12) === 0) disturb(world, random);
      const before = world.state.pending;
      world.run(STEP_MS);
      const { pending } = world.state;
      if (pending === undefined || pending === before) continue;
      for (const { key, sinceMs } of pending.firing) {
        assert.ok(world.problems.has(key) && world.nowMs - sinceMs >= afterMs, 'a false alert');
      }
      for (const { key } of pending.resolved) {
        assert.ok(!world.problems.has(key), 'a false recovery');
      }
    }
    [world.webhook, world.isComplete] = ['up', true];
    world.run(FLAP_HOLD_MAX_MS + 20 * MINUTE);
    // Only the message before may be repeated: any other repetition breaks the alternation.
    const distinct = world.received.filter(({ id }, at) => id !== world.received[at - 1]?.id);
    const believed = new Set<string>();
    for (const { firing, resolved } of distinct) {
      for (const { key } of resolved) assert.ok(believed.delete(key), 'a recovery without alert');
      for (const { key } of firing) {
        assert.ok(!believed.has(key), 'a second alert');
        believed.add(key);
      }
    }
    assert.deepEqual(believed, new Set(world.problems.keys()));
    total += distinct.length;
  }
  assert.ok(total > 100, `only ${total} messages were checked`);
});
