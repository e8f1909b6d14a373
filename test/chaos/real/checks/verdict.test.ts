/** Each check rejects a wrong history, and accepts the nearest correct one. Times are given in seconds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FAULTS } from '../faults.ts';
import {
  ACCOUNTS,
  type Audit,
  HOST_NAMES,
  noObservations,
  type Observations,
  type Order,
  type Path,
  type ProblemList,
  type Sample,
  type StepRecord,
} from '../observations.ts';
import { poolTimesOf } from './pools.ts';
import { stillTrue, unlistedPorts } from './status.ts';
import { figuresOf, violationsOf } from './verdict.ts';

const verdict = (seen: Partial<Observations>): string =>
  violationsOf({ ...noObservations(), ...seen })
    .map(({ text }) => text)
    .join('\n');
const passes = (seen: Partial<Observations>): void => assert.equal(verdict(seen), '');
const fails = (seen: Partial<Observations>, expected: RegExp): void =>
  assert.match(verdict(seen), expected);

const span = (from: number, to: number) => ({ startMs: from * 1000, endMs: to * 1000 });
const order = (item: string, at: number, database = 1): Order => ({
  item,
  database,
  ...span(at, at + 1),
});
const audit = (...items: string[]): Audit => ({ atMs: 100_000, items, accounts: ACCOUNTS, sum: 0 });
const on = (...hosts: string[]) => ({ always: hosts, ever: hosts });

/** The single replica is on h1, and the database on h3. */
const step = (fault: keyof typeof FAULTS, ...hosts: string[]): StepRecord => ({
  text: fault,
  ...span(0, 200),
  changes: [],
  rejoin: undefined,
  disturbances: [{ ...FAULTS[fault], startMs: 0, hosts }],
  placement: { web: on(...HOST_NAMES), single: on('h1'), db: on('h3') },
});

/** One request in three fails. */
const failing = (path: Path, host: string, length: number): Sample[] =>
  Array.from({ length: length + 1 }, (_, at) => ({
    host,
    path,
    ...span(at, at + 0.1),
    ...(at % 3 === 0 && { error: 'timeout' }),
  }));

const list = (at: number, code?: string, name = 'h1'): ProblemList => ({
  atMs: at * 1000,
  host: 'h2',
  problems: code === undefined ? [] : [{ code, name, reason: '' }],
});

const rewind = (...kept: string[]) => [
  { atMs: 90_000, held: ['old', 'copied', 'unacknowledged'], kept },
];

test('an order that a standby or backup had after a snapshot may be gone only if a command said so', () => {
  const orders = [order('old', 1), order('copied', 20), order('uncopied', 25)];
  const snapshot = { ...span(10, 30), isSnapshot: true };
  const gone = /\[snapshots] 1 acknowledged orders .* first copied/;
  passes({ orders, rewinds: rewind('old', 'copied'), statedLosses: [snapshot] });
  passes({ orders, rewinds: rewind('old'), statedLosses: [span(10, 30)] });
  for (const loss of [snapshot, span(22, 30), span(10, 95)])
    fails({ orders, rewinds: rewind('old'), statedLosses: [loss] }, gone);
});

test('an unknown copy or backup may be listed only after a snapshot', () => {
  const steps = [{ ...step('power-cut', 'h1'), text: 'snapshot-carry-on@h1', ...span(50, 200) }];
  for (const code of ['unknown-copy', 'unknown-backup']) {
    passes({ steps, problemLists: [list(60, code)] });
    fails({ steps, problemLists: [list(40, code)] }, /listed without a snapshot/);
    fails({ problemLists: [list(60, code)] }, /listed without a snapshot/);
  }
});

test('an acknowledged order may be missing only if its loss was stated', () => {
  const orders = [
    order('before', 1),
    order('during', 20),
    order('after', 40),
    order('unread', 100),
  ];
  const statedLosses = [span(10, 30)];
  passes({ orders, statedLosses, audits: [audit('before', 'after', 'unacknowledged')] });
  fails({ orders, audits: [audit('before', 'after')] }, /lost, first during/);
  fails({ orders, statedLosses, audits: [audit('after')] }, /lost, first before/);
  fails({ orders, statedLosses, audits: [audit('before')] }, /lost, first after/);
});

test('a repeated order, a wrong balance and a missing account are found', () => {
  fails({ audits: [audit('a', 'a')] }, /stored twice/);
  fails({ audits: [{ ...audit(), sum: 1 }] }, /add up to 1/);
  fails({ audits: [{ ...audit(), accounts: 5 }] }, /5 accounts/);
});

test('an old database may not answer a session once a new one has started', () => {
  const direct = { ...order('held', 2), isDirect: true };
  passes({ orders: [order('new', 20, 10), { ...direct, endMs: 9000 }] });
  fails({ orders: [order('new', 20, 10), { ...direct, endMs: 11_000 }] }, /acknowledged held/);
});

test('an automatic failover needs a fault that began long enough before it', () => {
  const cut = step('power-cut', 'h3');
  const statedLosses = [{ ...span(0, 35), isAutomatic: true }];
  passes({ steps: [cut], statedLosses });
  fails({ steps: [{ ...cut, disturbances: [] }], statedLosses }, /failed over before/);
  fails(
    { steps: [cut], statedLosses: [{ ...span(0, 15), isAutomatic: true }] },
    /failed over before/,
  );
});

test('a leased database may stop once both other hosts have been off for its lease', () => {
  const early = failing('order', 'h3', 15);
  const samples = failing('order', 'h3', 36).slice(21);
  const alone = step('power-cut-others', 'h1', 'h2');
  passes({ steps: [{ ...alone, isLeased: true }], samples });
  fails({ steps: [{ ...alone, isLeased: true }], samples: early }, /order at h3/);
  fails({ steps: [alone], samples }, /order at h3/);
  fails({ steps: [{ ...step('power-cut', 'h1'), isLeased: true }], samples }, /order at h3/);
});

test('an old database may finish an order, but not take one after the new one', () => {
  passes({ orders: [order('new', 10, 2), order('slow', 10.5)] });
  fails({ orders: [order('new', 10, 2), order('late', 12)] }, /old database acknowledged late/);
});

test('all wrong results and failures to converge are reported', () => {
  const right = { atMs: 0, what: 'a', wrong: [] };
  const wrong = { ...right, wrong: ['b'] };
  passes({ results: [right], convergence: [right] });
  fails({ results: [wrong], convergence: [wrong] }, /\[commands\] a: b\n.*\[convergence\] a: b/);
});

test('no fault excuses a corrupt body', () => {
  const corruptions = [{ atMs: 1000, text: 'wrong bytes' }];
  fails({ steps: [step('power-cut', 'h1')], corruptions }, /\[bytes\] power-cut: wrong bytes/);
});

test('an outage of 20 s needs a cause, unless the operator has asked for it', () => {
  const seen = {
    steps: [step('drop-udp', 'h3')],
    samples: failing('order', 'h2', 30),
    problemLists: [list(21)],
  };
  fails(seen, /no problem named a cause/);
  fails({ ...seen, problemLists: [list(21, 'rolled-back')] }, /no problem named a cause/);
  passes({ ...seen, problemLists: [list(21, 'quorum')] });
  passes({ ...seen, samples: failing('order', 'h2', 18) });
  passes({ ...seen, steps: [{ ...step('stop-skein', 'h3'), changes: ['nodes'] }] });
});

test('a move or a drain needs a cause too, except for requests from the drained host', () => {
  const seen = { samples: failing('order', 'h2', 30), problemLists: [list(21)] };
  const move: StepRecord = { ...step('drop-udp'), changes: ['database'], disturbances: [] };
  const drain = (host: string): StepRecord => ({
    ...move,
    changes: ['nodes', 'database'],
    disturbances: [{ isPlanned: true, drains: true, startMs: 0, hosts: [host] }],
  });
  for (const each of [move, drain('h3')]) {
    fails({ ...seen, steps: [each] }, /no problem named a cause/);
    passes({ ...seen, steps: [each], problemLists: [list(21, 'not-ready')] });
  }
  passes({ ...seen, steps: [drain('h2')] });
});

test('a start after a reboot needs a cause, also if one was listed before', () => {
  const samples = failing('order', 'h2', 75);
  const silent = [list(25, 'node-down'), ...[40, 45, 50, 55, 60, 65, 70, 75].map((at) => list(at))];
  const listed = silent.with(5, list(60, 'not-ready'));
  for (const cut of [step('power-cut', 'h3'), step('power-cut-all', ...HOST_NAMES)]) {
    fails({ steps: [cut], samples, problemLists: silent }, /no problem named a cause/);
    passes({ steps: [cut], samples, problemLists: listed });
  }
});

test('names must outlive a killed Skein', () => {
  const seen = { samples: failing('name', 'h2', 24), problemLists: [list(21)] };
  fails({ ...seen, steps: [step('kill-skein', 'h2')] }, /name at h2 failed/);
});

test('no request may fail and no connection be cut when only a daemon is hit', () => {
  const frozen = step('freeze-skein', 'h3');
  const acceptQueues = [{ atMs: 50, host: 'h3', listener: '*:8080', length: 82 }];
  const samples = failing('port', 'h3', 0);
  fails({ steps: [frozen], samples, acceptQueues }, /only a daemon.*82 at h3 \*:8080/);
  passes({ steps: [step('power-cut', 'h3')], samples });
  const cuts = [{ atMs: 40_000, what: 'the pool', isToDatabase: true }];
  fails({ steps: [frozen], cuts }, /the pool was cut/);
  fails({ steps: [{ ...frozen, isLeased: true }], cuts }, /was cut/);
  passes({ steps: [{ ...step('freeze-skein', 'h2', 'h3'), isLeased: true }], cuts });
  fails({ steps: [{ ...step('freeze-skein', 'h2'), isLeased: true }], cuts }, /was cut/);
});

test('only a failure that a command has reported may stay listed', () => {
  const finalLists = [list(300, 'rolled-back')];
  fails({ finalLists }, /still listed/);
  passes({ finalLists, reportedCodes: ['rolled-back'] });
});

test('a power cut is no crash, and causes an alert', () => {
  const steps = [step('power-cut', 'h1')];
  fails({ steps, problemLists: [list(50, 'crashing', 'shop_probe')] }, /listed as a crash/);
  const problemLists = [list(10, 'node-down'), list(45, 'node-down')];
  fails({ steps, problemLists }, /no alert arrived/);
  passes({ steps, problemLists, alerted: ['h1'] });
  passes({ steps, problemLists: [...problemLists, list(20)] });
  passes({ steps, problemLists: [10, 45].map((at) => list(at, 'node-down', 'shop_web')) });
});

const message = (at: number, change: string, since = 0) => {
  const [, sign, code = '', name = ''] = /^([+-])(\S+) (\S+)$/.exec(change) ?? [];
  const stack = name.startsWith('shop') ? 'shop' : null;
  const kind = stack === null ? 'node' : 'service';
  const item = {
    key: code + name,
    code,
    kind,
    name,
    stack,
    since: new Date(since * 1000).toJSON(),
  };
  const [firing, resolved] = sign === '+' ? [[item], []] : [[], [item]];
  return { id: '', type: 'problems', manager: 'h2', atMs: at * 1000, firing, resolved };
};
const down = (length: number): Sample[] =>
  failing('order', 'h2', length).map((sample) => ({ ...sample, error: 'timeout' }));

test('an outage of over 90 s needs an alert with its cause, unless no manager runs', () => {
  const seen = { steps: [step('power-cut', 'h3')], samples: down(100) };
  fails(seen, /no alert named a cause/);
  fails({ ...seen, alerts: [message(60, '+copy-failed shop_pgdata')] }, /no alert named a cause/);
  fails({ ...seen, alerts: [message(95, '+node-down h3')] }, /no alert named a cause/);
  passes({ ...seen, alerts: [message(60, '+node-down h3')] });
  passes({ ...seen, samples: down(80) });
  const allOff = { ...seen, steps: [step('power-cut-all', ...HOST_NAMES)] };
  passes(allOff);
  const heartbeat = { ...message(45, ''), type: 'heartbeat', resolved: [] };
  fails({ ...allOff, alerts: [heartbeat] }, /no alert named a cause/);
});

test('no message says that the site is back while it fails', () => {
  const seen = { steps: [step('power-cut', 'h3')], samples: down(80) };
  fails({ ...seen, alerts: [message(50, '-route-errors shop_web')] }, /resolved while order/);
  passes({ ...seen, alerts: [message(50, '-node-down h1'), message(85, '-unplaced shop_db')] });
});

const withText = (change: string, ...lines: readonly string[]) => ({
  steps: [step('power-cut', 'h3')],
  samples: down(80),
  alerts: [{ ...message(50, change), text: lines.join('\n') }],
});

test("an outage's alert begins with what is down, whether it recovers, and advice that loses nothing", () => {
  const first = 'shop.test is DOWN since 19:03 UTC: h3 does not answer.';
  const second = 'It does not recover by itself.';
  const failover = 'Run "skein volume failover shop_pgdata".';
  passes(withText('+outage shop', first, second, 'Start h3.', failover));
  fails(withText('+outage shop', 'Skein alert team: 1 outage', first), /does not begin with/);
  fails(withText('+outage shop', first, 'Start h3.'), /whether it recovers/);
  fails(withText('+outage shop', first, second, failover), /advises a loss/);
  const loss = 'The writes from 19:01 UTC until the outage are lost.';
  passes(withText('+failed-over shop_pgdata', 'shop.test is RECOVERING by itself', loss));
  fails(withText('+failed-over shop_pgdata', 'shop.test is RECOVERING by itself'), /has lost/);
  fails(
    withText('+failed-over shop_pgdata', 'Skein alert team: 3 new problems', loss),
    /a problem/,
  );
});

test('a step that nobody noticed, and that healed within the delay, sends nothing', () => {
  const quiet = { ...step('power-cut', 'h3'), healedMs: 80_000 };
  const alerts = [message(300, '+crashing shop_db', 20)];
  fails({ steps: [quiet], alerts }, /nobody noticed/);
  passes({ steps: [quiet], alerts, samples: down(30) });
  passes({ steps: [{ ...quiet, healedMs: 150_000 }], alerts });
  passes({ steps: [{ ...quiet, rightAlerts: ['crashing'] }], alerts });
  passes({ steps: [quiet], alerts: [message(300, '+failed-over shop_pgdata', 20)] });
});

test('a second fault of the same host within a minute may send the problem of the first', () => {
  const first = { ...step('power-cut', 'h3'), ...span(0, 80), healedMs: 80_000 };
  const seen = (host: string, at: number) => {
    const disturbances = [{ ...FAULTS['power-cut'], startMs: at * 1000, hosts: [host] }];
    return {
      steps: [first, { ...step('power-cut', host), ...span(at, 200), disturbances }],
      alerts: [message(170, '+node-down h3', 20)],
    };
  };
  passes(seen('h3', 100));
  fails(seen('h1', 100), /nobody noticed/);
  fails(seen('h3', 150), /nobody noticed/);
});

test('only losses and past events stay listed after a step', () => {
  const codes = ['failed-over', 'rolled-back', 'crashing', 'copy-failed'];
  const problems = codes.map((code) => ({ code, name: 'db', reason: '', isPast: true }));
  assert.deepEqual(stillTrue([{ ...list(0), problems }], ['rolled-back']), ['copy-failed db: ']);
  assert.deepEqual(stillTrue([list(0, 'crashing', 'db')], []), ['crashing db: ']);
});

test('requests may fail for long only if nothing can serve them', () => {
  const cut = step('power-cut', 'h1');
  const noQuorum = step('power-cut-others', 'h1', 'h3');
  const cases: [StepRecord, Path, host: string, length: number, isAllowed: boolean][] = [
    [cut, 'route', 'h2', 6, true],
    [cut, 'route', 'h2', 27, false],
    [cut, 'route', 'h1', 90, true],
    [cut, 'single', 'h2', 30, true],
    [cut, 'single', 'h2', 66, false],
    [cut, 'order', 'h2', 30, false],
    [step('power-cut', 'h3'), 'order', 'h2', 90, true],
    [step('power-cut', 'h3'), 'single', 'h2', 30, false],
    [noQuorum, 'vip', 'h2', 30, false],
    [noQuorum, 'single', 'h2', 90, true],
    [{ ...noQuorum, placement: { ...cut.placement, web: on('h1', 'h3') } }, 'vip', 'h2', 90, true],
    [step('split-others', 'h1', 'h2'), 'vip', 'h2', 30, false],
    [step('stop-skein', 'h1'), 'name', 'h1', 15, false],
    [step('fill-state-disk', 'h1'), 'port', 'h1', 30, false],
    [{ ...cut, disturbances: [] }, 'port', 'h1', 30, false],
  ];
  for (const [index, [record, path, host, length, isAllowed]] of cases.entries()) {
    assert.match(
      verdict({ steps: [record], samples: failing(path, host, length) }),
      isAllowed ? /^$/ : /\[outages\]/,
      `case ${index}`,
    );
  }
});

test('a task may be killed as unhealthy only where a fault makes checks fail', () => {
  const unhealthyTasks = { a: { atMs: 50_000, service: 'shop_db', host: 'h3' } };
  passes({ unhealthyTasks, steps: [step('stall-disk', 'h3')] });
  for (const other of [step('stall-disk', 'h1'), step('power-cut', 'h3')])
    fails({ unhealthyTasks, steps: [other] }, /healthy task of shop_db on h3 was killed/);
});

test('a broken task must be replaced or listed', () => {
  const broken = { ...span(10, 90), service: 'shop_db', isReplaced: false };
  const breakages = [broken];
  passes({ breakages: [{ ...broken, isReplaced: true }] });
  passes({ breakages, problemLists: [list(90, 'unhealthy', 'shop_db')] });
  for (const other of [list(90), list(5, 'unhealthy', 'shop_db'), list(90, 'quorum')])
    fails({ breakages, problemLists: [other] }, /neither replaced nor listed/);
});

test('a leak must not kill Skein, and a problem must name its service', () => {
  const leak = { ...span(10, 90), service: 'leak', skeinKills: 0, taskKills: 4 };
  const problemLists = [list(20, 'out-of-memory', 'leak')];
  passes({ leaks: [leak], problemLists });
  fails({ leaks: [{ ...leak, skeinKills: 1 }], problemLists }, /killed 1 processes of Skein/);
  for (const other of [list(20, 'out-of-memory', 'shop_db'), list(20, 'crashing', 'leak')])
    fails({ leaks: [leak], problemLists: [other] }, /no problem said so/);
});

test('each pool that can reach a new database must follow it soon', () => {
  const newDatabase = { host: 'h1', startedMs: 40_000, acceptsMs: 42_000 };
  const pooled = (pool: string, at: number): Order => ({ ...order(pool, at, 41), pool });
  const others = [{ ...order('old', 1), pool: 'h2' }, order('new', 45, 41), pooled('h1', 46)];
  const cut = { ...step('power-cut', 'h3'), newDatabase };
  const seen = { traits: ['pooled'] as const, steps: [cut], orders: others };
  const prompt = { ...seen, orders: [...others, pooled('h2', 50)] };
  passes(prompt);
  assert.match(String([...poolTimesOf({ ...noObservations(), ...prompt })]), /h1 5.0 s, h2 9.0 s$/);
  fails({ ...seen, orders: [...others, pooled('h2', 90)] }, /pool on h2 had no order for 45.0 s/);
  fails(seen, /pool on h2 had no order/);
  passes({ ...seen, traits: [] });
  const isolated = (host: string, endMs: number): StepRecord[] => [
    { ...cut, disturbances: [{ ...FAULTS.isolate, startMs: 0, endMs, hosts: [host] }] },
  ];
  const orders = [...others, pooled('h3', 46)];
  for (const host of ['h1', 'h2']) {
    passes({ ...seen, orders, steps: isolated(host, 60_000) });
    fails({ ...seen, orders, steps: isolated(host, 30_000) }, /pool on h2/);
  }
  const leased = (endMs: number) =>
    isolated('h3', endMs).map((each) => ({ ...each, isLeased: true }));
  passes({ ...prompt, steps: leased(40_000) });
  fails({ ...prompt, steps: leased(8000) }, /pool on h3/);
  fails({ ...prompt, steps: isolated('h3', 40_000) }, /pool on h3/);
});

test('the recovery of a slow database needs a cause too', () => {
  const newDatabase = { host: 'h3', startedMs: 5000, acceptsMs: 45_000 };
  const seen = {
    traits: ['slow-start'] as const,
    steps: [{ ...step('kill-docker', 'h3'), newDatabase }],
    samples: failing('order', 'h2', 54),
  };
  fails({ ...seen, problemLists: [list(21)] }, /no problem named a cause/);
  passes({ ...seen, problemLists: [list(21, 'not-ready')] });
});

test('a stalled disk needs a cause once Skein no longer takes it for a slow one', () => {
  const seen = { steps: [step('stall-disk', 'h3')], samples: failing('order', 'h2', 60) };
  passes({ ...seen, problemLists: [list(21), list(51, 'node-down')] });
  fails({ ...seen, problemLists: [list(21), list(51)] }, /no problem named a cause/);
});

test('a manager that returns must follow soon', () => {
  passes({
    steps: [{ ...step('isolate', 'h1'), rejoin: { respondMs: 25_000, followMs: 34_000 } }],
  });
  fails(
    { steps: [{ ...step('isolate', 'h1'), rejoin: { respondMs: 0, followMs: 38_000 } }] },
    /followed 38.0 s after/,
  );
});

test('the figures leave out the host that is off', () => {
  const samples = [
    ...failing('port', 'h1', 60),
    ...failing('port', 'h2', 3),
    { host: 'h2', path: 'route' as const, ...span(1, 3) },
  ];
  assert.match(
    figuresOf({ ...noObservations(), steps: [step('power-cut', 'h1')], samples }, 1000),
    /^power-cut +4\.0 +0 \(2\.0\) +-/m,
  );
});

test('a closed port needs a problem with its number and both hosts', () => {
  for (const [reason, count] of [
    ['h2 cannot connect to TCP 2377, TCP 7947', 0],
    ['h2 cannot connect to TCP 7947', 1],
    ['it does not accept TCP 2377, TCP 7947', 2],
  ] as const) {
    const lists = [{ ...list(0), problems: [{ code: 'any', name: 'h1', reason }] }];
    assert.equal(unlistedPorts(lists, ['h1']).length, count, reason);
    assert.equal(unlistedPorts(lists, ['h3']).length, 2, reason);
  }
});
