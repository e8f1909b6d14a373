import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Costs } from './ratios.ts';
import { headlineTable, table } from './table.ts';

const round = (wallMs: number): Costs => ({
  wallMs,
  cpuMs: 1_250_000,
  threadsMs: new Map(),
  traffic: [{ bytes: { networks: 26e6 }, lastAtMs: 0 }],
});

test("the headline table has a column for each manager, and ratios only if Docker's manager was measured", () => {
  const sides = new Map([
    ['skein', [round(100)]],
    ['other', [round(300)]],
  ]);
  const cells = (): string[][] =>
    headlineTable('title', new Map([['update', sides]]))
      .split('\n')
      .slice(1, 4)
      .map((line) => line.trim().split(/ {2,}/));
  assert.deepEqual(cells()[2], ["update: manager's CPU", '1,250 s', '1,250 s']);
  sides.set('docker', [round(900)]);
  assert.deepEqual(cells(), [
    ['title', 'skein', 'other', 'docker'],
    ['update: time', '0.10 s', '0.30 s', '0.90 s'],
    ['docker / skein', '9.0 x', '3.0 x'],
  ]);
});

test('the headline table compares each kind of workers with its own base, and leaves out sides that skip a work', () => {
  const times = { skein: 100, base: 400, 'skein, engines': 300, 'base, engines': 600 };
  const sides = new Map(Object.entries(times).map(([name, ms]) => [name, [round(ms)]]));
  const works = new Map([
    ['stacks', sides],
    ['apps', new Map([['base', [round(200)]]])],
  ]);
  const [, head = '', , compared = '', , , apps = ''] = headlineTable('title', works).split('\n');
  assert.deepEqual(compared.trim().split(/ {2,}/), ['skein / base', '0.25 x', '0.50 x']);
  assert.equal(apps.indexOf('0.20 s'), head.indexOf('base'));
});

test('the table has a row for each manager, and one that compares two managers round by round', () => {
  const sides = new Map([
    ['skein', [100, 200, 400].map(round)],
    ['docker', [900, 600, 800].map(round)],
  ]);
  const lines = table([{ work: 'update', conditions: '50 workers', sides }]).split('\n');
  const cpu = '1,250 s (1,250 to 1,250)';
  assert.deepEqual(
    lines.slice(2, 6).map((line) => line.trim().split(/ {2,}/)),
    [
      ['50 workers'],
      ['update', 'skein', '3', '0.20 s (0.10 to 0.40)', cpu, '26 MB'],
      ['docker', '3', '0.80 s (0.60 to 0.90)', cpu, '26 MB'],
      ['docker / skein', '3.0 x (2.0 to 9.0)', '1.0 x (1.0 to 1.0)'],
    ],
  );
});
