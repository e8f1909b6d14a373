import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Change } from '../../shared/client/deploy/steps.ts';
import { BriefTerminal } from './brief-terminal.ts';
import { briefPlanOf } from './present/plan.ts';
import { erase } from './terminal/terminal.ts';
import { FakeTerminal } from './testing/control-socket.ts';

/** Shows a status for so many seconds of a clock that skips its sleeps. */
async function waited(inner: FakeTerminal, seconds: number): Promise<string> {
  let nowMs = 0;
  const over = Promise.withResolvers<void>();
  const terminal = new BriefTerminal(inner, {
    nowMs: () => nowMs,
    sleep: async (ms) => {
      await nextTurn();
      if (nowMs < seconds * 1000) nowMs += ms;
      else {
        terminal.endStatus();
        over.resolve();
      }
    },
  });
  terminal.status('Building\nweb');
  terminal.err('Warning: one\n');
  terminal.err('Warning: one\n');
  await over.promise;
  return inner.stderr;
}

test('[RLS20] a log gets the status after each 30 seconds of silence', async () => {
  assert.equal(await waited(new FakeTerminal(), 29), 'Warning: one\n');
  assert.deepEqual((await waited(new FakeTerminal(), 100)).split('\n').slice(1, -1), [
    '[30s] Building web',
    '[60s] Building web',
    '[90s] Building web',
  ]);
});

test('a terminal shows the status below the other lines, and erases it', async () => {
  const up = erase(1);
  assert.equal(
    await waited(new FakeTerminal({ live: true, columns: 80 }), 1),
    `[0s] Building web\n${up}Warning: one\n[0s] Building web\n${up}[1s] Building web\n${up}`,
  );
});

const update = (name: string, ...details: string[]): Change => ({
  action: 'updated',
  kind: 'service',
  name,
  details,
});
const built = (name: string, digit: string): string =>
  `127.0.0.1:7949/shop/${name}:latest@sha256:${digit.repeat(64)}`;
const rebuilt = (name: string, digit = '2'): Change =>
  update(name, `image: ${built(name, '1')} -> ${built(name, digit)}`);

test('a brief plan has no full digests or internal labels, and one entry for equal changes', () => {
  assert.deepEqual(
    briefPlanOf([
      rebuilt('web'),
      rebuilt('worker'),
      { action: 'unchanged', kind: 'service', name: 'cache' },
      update(
        'db',
        `image: db:15 -> db:16@sha256:${'3'.repeat(64)}`,
        'labels.com.skein.update-defaults: nothing -> routed',
        'healthcheck.timeout: nothing -> 0s',
        'labels.com.skein.drain: 1s -> 2s',
      ),
    ]).split('\n'),
    [
      'update service web, worker',
      '    image: build 111111111111 -> build 222222222222',
      'update service db',
      '    image: db:15 -> db:16@333333333333',
      '    drain: 1s -> 2s',
      '',
    ],
  );
});

test('a long plan is summarised, but names every removal and keeps every sentence', () => {
  const names = Array.from({ length: 30 }, (_, at) => `s${at}`);
  assert.equal(
    briefPlanOf(names.map((name, at) => rebuilt(name, String(at % 10)))),
    'update service s0, s1, s2, s3, s4, s5, s6, s7 and 22 more\n    image: another build\n',
  );
  const text = briefPlanOf([
    ...names.map((name) => update(name, `env: add ${name}`)),
    update('paused', 'env: add A', 'resume the paused update'),
    ...names.map((name): Change => ({ action: 'removed', kind: 'secret', name })),
  ]);
  assert.match(
    text,
    /^.* 22 more\nupdate service paused\n {4}resume.*\nremove .* s29\nVariables to add: s0, .* s29, A\n.* env;.*\n$/,
  );
});

test('[MNG105] a summarised plan names each variable that changes once', () => {
  const changes = ['a', 'b', 'c'].map((name) =>
    update(name, `replicas: 1 -> ${name}`, 'env: change API_KEY', `env: remove OLD_${name}`),
  );
  assert.match(
    briefPlanOf(changes),
    /^update service a, b, c\nVariables to change: API_KEY\nVariables to remove: OLD_a, OLD_b, OLD_c\nThe/,
  );
});

test("a rollback's summary names the flag that previews it", () => {
  const changes = Array.from({ length: 9 }, (_, at): Change => ({
    action: 'updated',
    kind: 'service',
    name: `s${at}`,
    details: [`replicas: ${at} -> 10`],
  }));
  assert.match(briefPlanOf(changes, true), /; --dry-run shows the details before a rollback\n$/);
});
