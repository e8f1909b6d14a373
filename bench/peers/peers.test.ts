import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CannotRun } from '../kit/cannot-run.ts';
import { type Figure, targetLines, timeFigures, usageFigures } from './figures.ts';
import { planOf, rotated } from './plan.ts';
import {
  cpuMsBetween,
  parseMemory,
  parseStat,
  wakeUpsBetween,
  withDescendants,
} from './processes.ts';
import { SCENARIOS } from './targets.ts';

const bySide = (figures: readonly Figure[]): Record<string, readonly number[]> =>
  Object.fromEntries(figures.map(({ label, samples }) => [label.side, samples]));

const mapOf = <T>(entries: Record<string, T>): Map<string, T> => new Map(Object.entries(entries));

test('flags select the systems, scenarios and rounds, and the idle scenario always runs first', () => {
  const flags = ['--subjects=docker,skein', '--rows=one,idle', '--rounds=5', '--binary=file'];
  assert.deepEqual(planOf(flags, 'short'), {
    subjects: ['skein', 'docker'],
    rows: [
      { row: 'idle', rounds: 5 },
      { row: 'one', rounds: 5 },
    ],
    binary: 'file',
    base: undefined,
  });
  const { subjects, rows } = planOf([], 'short');
  assert.deepEqual(subjects, ['skein', 'swarm', 'nomad', 'docker']);
  assert.deepEqual(new Set(rows.map(({ row }) => row)), new Set(Object.keys(SCENARIOS)));
});

test('invalid flags are refused', () => {
  for (const flag of ['--subjects=k3s', '--rows=', '--rounds=0', '--rounds=1.5', '--fast', 'one']) {
    assert.throws(() => planOf([flag], 'short'), CannotRun, flag);
  }
});

test('the order of the subjects rotates by one in each round', () => {
  const orders = [0, 1, 2, 3].map((round) => rotated(['a', 'b', 'c'], round).join(''));
  assert.deepEqual(orders, ['abc', 'bca', 'cab', 'abc']);
  assert.deepEqual(rotated([], 1), []);
});

test("Skein's time is divided by a peer's time of the same round", () => {
  const rounds = mapOf({ skein: [1000, 2000, 9000], swarm: [2000, 500, 3000] });
  assert.deepEqual(bySide(timeFigures('any', 's', rounds)), {
    skein: [1, 2, 9],
    swarm: [2, 0.5, 3],
    'skein / swarm': [0.5, 4, 3],
  });
  assert.deepEqual(bySide(timeFigures('any', 'ms', mapOf({ swarm: [7] }))), { swarm: [7] });
});

test("resource use is reported for a subject's processes, for its dockerd, and as the excess over a plain dockerd", () => {
  const rounds = mapOf({
    skein: [{ own: 100, dockerd: 45 }],
    swarm: [{ own: undefined, dockerd: 70 }],
    'docker run': [{ own: undefined, dockerd: 40 }],
  });
  const kind = { scenario: 'any', metric: 'memory', unit: 'MiB' };
  assert.deepEqual(bySide(usageFigures(kind, rounds)), {
    skein: [100],
    'skein dockerd': [45],
    'swarm dockerd': [70],
    'docker run dockerd': [40],
    'skein adds': [105],
    'swarm adds': [30],
  });
});

test('each target is reported as met, missed or not measured', () => {
  const rounds = mapOf({ skein: [300], swarm: [250], 'docker run': [200] });
  const lines = targetLines(timeFigures(SCENARIOS.one, 'ms', rounds)).join('\n');
  assert.match(
    lines,
    /^met .* 1 running container: skein \/ docker run ≤ 1\.50 x, measured 1\.50 x$/m,
  );
  assert.match(lines, /^missed .*: skein \/ swarm ≤ 0\.900? x, measured 1\.20 x$/m);
  assert.match(lines, /^not measured .*: skein \/ nomad ≤ 1 x$/m);
  assert.match(lines, /^not measured .* 30 running containers: skein \/ docker run /m);
});

test('a process is counted with all its descendants', () => {
  const stats = ['9 (helper) S 8 1', '8 (a) S 3 (b) S 7 1', '7 (agent) S 1 1', '3 (other) R 1 1'];
  const processes = stats.map(parseStat);
  assert.deepEqual(processes[1], { pid: 8, parent: 7 });
  assert.deepEqual(withDescendants(7, processes), [7, 8, 9]);
});

test('memory is read as PSS and anonymous pages, and CPU time includes threads that started meanwhile', () => {
  const rollup =
    'Rss:  4096 kB\nPss:  2048 kB\nPss_Anon:  512 kB\nAnonymous:  1024 kB\nSwapPss:  0 kB\n';
  assert.deepEqual(parseMemory(rollup), { pss: 2, private: 1 });
  assert.equal(cpuMsBetween(mapOf({ 1: 5e6, 2: 9e6 }), mapOf({ 1: 7e6, 3: 1e6 })), 3);
});

const status = (name: string, sleeps: number): string =>
  `Name:\t${name}\nnonvoluntary_ctxt_switches:\t99\nvoluntary_ctxt_switches:\t${sleeps}\n`;

test('wake-ups are summed by the name of the thread, without preemptions', () => {
  const before = mapOf({ 1: status('mesh', 5), 2: status('pool', 1) });
  const after = mapOf({ 1: status('mesh', 5), 2: status('pool', 3), 3: status('pool', 4) });
  assert.deepEqual(wakeUpsBetween(before, after), mapOf({ mesh: 0, pool: 6 }));
});
