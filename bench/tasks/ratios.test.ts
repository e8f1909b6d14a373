import assert from 'node:assert/strict';
import { test } from 'node:test';
import { figure, keeps } from '../kit/lines.ts';
import { HEADLINE, scenarioOf } from './plan.ts';
import { type Costs, reportRatios } from './ratios.ts';

type Round = readonly [wallMs: number, cpuMs: number];

/** Each ratio's name, least, median and greatest value, and whether it keeps its goal. */
function ratiosOf(like: 'skein' | 'docker', sides: Readonly<Record<string, readonly Round[]>>) {
  const found: unknown[] = [];
  const costsOf = ([wallMs, cpuMs]: Round): Costs => ({
    wallMs,
    cpuMs,
    threadsMs: new Map([['main', cpuMs / 2]]),
    traffic: [{ bytes: { networks: 1 }, lastAtMs: 0 }],
  });
  reportRatios(
    {
      record: (label, samples) => {
        const line = figure('tasks', label, samples, 0);
        found.push([`${line.side} ${line.metric}`, line.min, line.median, line.max, keeps(line)]);
      },
    },
    scenarioOf('one service', { ...HEADLINE, like, tasks: 5000 }),
    new Map(Object.entries(sides).map(([side, rounds]) => [side, rounds.map(costsOf)])),
  );
  return found;
}

const SKEIN: readonly Round[] = [
  [100, 1],
  [200, 2],
  [400, 1],
];

test("a ratio's median and range are computed from the per-round ratios", () => {
  const docker: readonly Round[] = [
    [900, 30],
    [600, 20],
    [800, 40],
  ];
  assert.deepEqual(ratiosOf('docker', { docker, skein: SKEIN }), [
    ['docker / skein wall', 2, 3, 9, false],
    ['docker / skein cpu', 10, 30, 40, true],
  ]);
});

test('Skein misses its goal when it costs over 10 % more than the base checkout', () => {
  const base = SKEIN.map(([wallMs, cpuMs]): Round => [wallMs, cpuMs * 0.8]);
  assert.deepEqual(ratiosOf('docker', { skein: SKEIN, base }).slice(0, 2), [
    ['skein / base wall', 1, 1, 1, true],
    ['skein / base cpu', 1.25, 1.25, 1.25, false],
  ]);
});
