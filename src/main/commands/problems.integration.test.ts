/** `skein problems` against a manager that sends fixed lists. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tryRun } from '../../../test/support/run.ts';
import { SKEIN } from '../../../test/support/skein-command.ts';
import { Problem, ProblemList, ServiceConditionList } from '../../shared/wire/gen/problems.ts';
import { openControlSocket } from '../cli/testing/control-socket.ts';
import { implement } from '../cluster/rpc/service.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';

const CAUSE = 'node-down/node/a';

const [node, unreachable, db] = [
  { code: 'node-down', kind: 'node', name: 'a', reason: 'shut down' },
  { code: 'node-unreachable', kind: 'node', name: 'a', reason: 'check the firewall' },
  { code: 'unplaced', kind: 'service', name: 'db', reason: 'no\u001B[2J node', causedBy: CAUSE },
].map((each) =>
  Problem.create({
    ...each,
    key: `${each.code}/${each.kind}/${each.name}`,
    objectId: each.name,
    command: `fix ${each.code}`,
  }),
);
assert.ok(node && unreachable && db);
const ALL = [node, unreachable, db];
const LATER = [{ ...db, causedBy: '' }];

async function skein(...flags: readonly string[]) {
  const problems = implement('Problems', {
    ListProblems: () => ProblemList.create({ problems: ALL }),
    ListServiceConditions: () => ServiceConditionList.create(),
    WatchProblems: async (_request, _caller, sink) => {
      await sink.write(ProblemList.create({ problems: ALL }));
      await sink.write(ProblemList.create({ problems: LATER }));
      throw new RpcError(Code.PERMISSION_DENIED, 'the test has ended');
    },
  });
  await using socket = await openControlSocket({ services: [problems] });
  const args = ['problems', `--socket=${socket.path}`, ...flags];
  const { code, stdout, stderr } = await tryRun(SKEIN, ...args);
  assert.equal(code, 1);
  assert.match(stderr, flags.includes('--watch') ? /the test has ended/ : /^$/);
  return stdout.trimEnd().split('\n');
}

test('[PRB100] an entry names the problems under it, and has one command', async () => {
  const lines = await skein('--all');
  assert.deepEqual(
    lines.map((line) => line.replace(/\d+ years ago/, 'AGE').replaceAll(/ {2,}/g, '|')),
    [
      'CODE|OBJECT|SINCE|TASKS|REASON',
      'node-down|node a|AGE|shut down',
      '\\_ node-unreachable|node a|AGE',
      '\\_ unplaced|service db|AGE|no [2J node',
      '',
      'a: try: fix node-down',
    ],
  );
});

test('[PRB150] symptoms are one line, and a manager that sends no outages gets the list alone', async () => {
  const [header, , ...rest] = await skein();
  assert.match(header ?? '', /^CODE /);
  assert.deepEqual(rest, [
    '\\_ node-unreachable: a; unplaced: db (details: --all)',
    '',
    'a: try: fix node-down',
  ]);
});

test('[PRB100] a watch refers to the cause, and prints the command of a symptom that outlasts it', async () => {
  const lines = await skein('--watch');
  assert.deepEqual(
    lines.map((line) => line.split(/ {2,}/).slice(1).join('|')),
    [
      'open|node-down|node a|shut down|(try: fix node-down)',
      'open|node-unreachable|node a|(see node-down of node a)',
      'open|unplaced|service db|no [2J node|(see node-down of node a)',
      'resolved|node-down|node a',
      'resolved|node-unreachable|node a',
      'changed|unplaced|service db|no [2J node|(try: fix unplaced)',
    ],
  );
});

test('[PRB100] JSON keeps every reason and command', async () => {
  for (const flags of [[], ['--watch']]) {
    const rows = (await skein('--format=json', ...flags)).map((line): unknown => JSON.parse(line));
    assert.partialDeepStrictEqual(
      rows,
      ALL.map(({ key, reason, command }) => ({ key, reason, command })),
    );
  }
});
