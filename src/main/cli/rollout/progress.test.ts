import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { Judgement } from '../../../shared/client/rollout/convergence.ts';
import { progressOn } from './progress.ts';
import { FakeTerminal } from '../testing/control-socket.ts';

const judgement = (ready: number, more: Partial<Judgement> = {}): Judgement => ({
  outcome: 'waiting',
  ready,
  wanted: 2,
  older: 0,
  problem: '',
  transitions: [],
  ...more,
});

test('without a terminal, progress prints a line for each task transition and each new count', () => {
  const terminal = new FakeTerminal();
  const progress = progressOn(terminal, false);
  const failed = { task: 'web.1', state: TaskState.FAILED, error: 'exit 3' };
  progress.update('web', judgement(0, { transitions: [failed] }));
  progress.update('web', judgement(0));
  progress.update('web', judgement(1));
  progress.end();
  assert.equal(terminal.stderr, 'web.1: failed: exit 3\nweb: 0/2 ready\nweb: 1/2 ready\n');
  assert.equal(terminal.stdout, '');
});

test('during an update the count includes the tasks of the previous version', () => {
  const terminal = new FakeTerminal();
  progressOn(terminal, false).update('web', judgement(0, { older: 2 }));
  assert.equal(terminal.stderr, 'web: 0/2 ready, 2 of the previous version running\n');
});

test('of a large service only the count is told', () => {
  const terminal = new FakeTerminal();
  const one = { task: 'web.1', state: TaskState.RUNNING, error: '' };
  progressOn(terminal, false).update('web', judgement(7, { wanted: 1000, transitions: [one] }));
  assert.equal(terminal.stderr, 'web: 7/1000 ready\n');
});

test('on a terminal, progress redraws a bar for each service, with its whole problem', () => {
  const terminal = new FakeTerminal({ live: true, columns: 80 });
  const progress = progressOn(terminal, false);
  progress.update('web', judgement(1, { problem: `web.2: ${'no suitable node '.repeat(8)}end` }));
  progress.update('database', judgement(2, { outcome: 'converged' }));
  const [first = '', second = ''] = terminal.stderr.split('\u001B[3A\u001B[0J');
  assert.match(first, /^web {2}█{12}░{12} {2}1\/2\n {4}web\.2: no suitable node[^]*end\n$/);
  assert.match(second, /^web {7}█{12}░{12} {2}1\/2\n[^]*database {2}█{24} {2}2\/2\n$/);
});

test('of many services those that are not ready have a bar, up to a screenful', () => {
  const terminal = new FakeTerminal({ live: true, columns: 80 });
  const progress = progressOn(terminal, false);
  const update = (at: number, ready: number): void => progress.update(`s${at}`, judgement(ready));
  for (let at = 0; at < 1000; at += 1) update(at, at < 990 ? 2 : 1);
  update(995, 2);
  const last = terminal.stderr.split('\u001B[0J').at(-1) ?? '';
  assert.deepEqual(
    last
      .trimEnd()
      .split('\n')
      .map((line) => line.split(' ')[0]),
    ['s990', 's991', 's992', 's993', 's994', 's996', 's997', 's998', 's999', '991'],
  );
  assert.match(last, /^991 of 1000 services are ready$/m);
});

test('quiet progress prints nothing', () => {
  const terminal = new FakeTerminal({ live: true });
  progressOn(terminal, true).update('web', judgement(1));
  assert.equal(terminal.stderr, '');
});

test('no line is wider than the terminal', () => {
  for (const columns of [30, 60, 80]) {
    const terminal = new FakeTerminal({ live: true, columns });
    const progress = progressOn(terminal, false);
    const name = 'a-name-that-is-longer-than-names-should-be-but-is-there-of-web';
    progress.update(name, judgement(1, { problem: 'no suitable node '.repeat(9) }));
    const [first = '', ...rest] = terminal.stderr.trimEnd().split('\n');
    assert.match(first, /^a-n.*….*b .* 1\/2$/);
    for (const line of [first, ...rest]) assert.ok(line.length < columns, `${columns}: ${line}`);
  }
});
