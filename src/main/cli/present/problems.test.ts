import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sentence } from '../../../shared/model/monitoring/sentence.ts';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { Problem, ProblemList, SiteOutage } from '../../../shared/wire/gen/problems.ts';
import { problemsText } from './problems.ts';

const at = (minute: number): Date => new Date(2027, 0, 4, 19, minute);
const since = timestampOf(at(6).getTime());
const SERVICES = ['app', 'db', 'mail', 'nginx', 'redis', 'scheduler', 'worker'];

const node = Problem.create({
  key: 'node-down/node/n1',
  code: 'node-down',
  kind: 'node',
  name: 'server1',
  since,
  tasks: 14,
  reason: NODE_MESSAGE.missing,
  command: 'skein node inspect --pretty zrakypdoe6ts4wgs9xpqppmtx',
});

const unplaced = (stack: string): Problem[] =>
  SERVICES.map((service) => `${stack}_${service}`).map((name) =>
    Problem.create({
      key: `unplaced/service/${name}`,
      code: 'unplaced',
      kind: 'service',
      objectId: name,
      name,
      stack,
      since,
      causedBy: node.key,
      reason: `waiting for volume ${stack}_db, which is on node server1 (down: ${NODE_MESSAGE.lost})`,
    }),
  );

const outage = (stack: string): SiteOutage =>
  SiteOutage.create({
    stack,
    expendable: stack !== 'notes',
    addresses: [{ name: `${stack}.example.com` }],
    since,
    cause: sentence`server1 has not answered since ${at(6)}`,
    next: ['db', 'media', 'redis'].map((volume) => ({
      parts: sentence`volume ${stack}_${volume} fails over at about ${at(11)} to its copy of ${at(5)}, unless its node returns`,
    })),
  });

const DEAD_SERVER = ProblemList.create({
  problems: [node, ...unplaced('staging'), ...unplaced('notes')],
  outages: [outage('notes'), outage('staging')],
});

const linesOf = (list: ProblemList, isAll = false, nowMs = at(8).getTime()): string[] =>
  problemsText(list, { nowMs, columns: 100, isAll }).split('\n');

test('[PRB150] two stacks of seven services on a dead server fit into 20 lines of 100 columns', () => {
  const lines = linesOf(DEAD_SERVER);
  assert.ok(lines.length <= 20 && lines.every(({ length }) => length <= 100), lines.join('\n'));
  assert.deepEqual(lines.slice(0, 2), [
    'notes.example.com is down since 19:06: server1 has not answered since 19:06',
    '  volume notes_db fails over at about 19:11 to its copy of 19:05, unless its node returns',
  ]);
  assert.match(lines.join(' '), /\\_ unplaced: notes_app, .*notes_worker, +staging_app/);
});

test('[PRB150] no line has the words "heartbeat failure"', () => {
  const text = linesOf(DEAD_SERVER, true).join(' ');
  assert.match(text, /server1 +\(down: +it +does +not +answer\)/);
  assert.doesNotMatch(text, /heartbeat|unknown/);
});

test('[PRB150] an address that only needs a service is not called down, and an earlier day has its date', () => {
  const addresses = [{ name: 'a.test' }, { name: 'b\u001B[2J.test', needs: ['db'] }];
  const list = ProblemList.create({ outages: [{ since, addresses, cause: sentence`db crashes` }] });
  assert.deepEqual(linesOf(list, false, at(24 * 60).getTime()), [
    'a.test is down since 2027-01-04 19:06, and b [2J.test needs db, which is down since 2027-01-04',
    '19:06: db crashes',
  ]);
});
