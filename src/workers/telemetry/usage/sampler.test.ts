import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers';
import type { RecordedTask } from '../../../shared/lanes/telemetry.ts';
import { HOST_SERIES, usageWindow } from '../../../shared/model/monitoring/usage.ts';
import type { Meter } from './meters.ts';
import { Sampler } from './sampler.ts';

/** A task that uses a constant amount. */
const steady =
  (cpus: number): Meter =>
  () => ({ atMs: Date.now(), cpuSeconds: (cpus * Date.now()) / 1000, memoryBytes: 100 * cpus });

const task = (taskId: string, hasEnded = false): RecordedTask => ({
  taskId,
  serviceId: 'web',
  serviceName: 'web',
  slotName: 'web.1',
  stack: '',
  place: { kind: 'container', container: taskId },
  storesLogs: false,
  hasEnded,
});

function bench(t: TestContext, meters: Record<string, Meter>) {
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'], now: 3_000_000_000 });
  const directory = mkdtempSync(join(tmpdir(), 'skein-usage-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'usage');
  const warnings: string[] = [];
  const kills: string[] = [];
  const open = (): Sampler =>
    new Sampler({
      file,
      host: steady(4),
      meterOf: (place) =>
        meters[place.kind === 'container' ? place.container : ''] ?? assert.fail(),
      nowMs: () => Date.now(),
      onOomKills: (id, count) => kills.push(`${id} ${count}`),
      warn: (_fields, text) => warnings.push(text),
    });
  return { file, warnings, kills, open };
}

async function pass(t: TestContext, ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 500) {
    await new Promise(setImmediate);
    t.mock.timers.tick(500);
  }
  await new Promise(setImmediate);
}

function cpusOf(sampler: Sampler, id: string, spanMs: number): number[] {
  const { series } = sampler.history({ ids: [id], ...usageWindow(Date.now(), spanMs, Infinity) });
  const values = Buffer.from(series[0]?.values ?? []);
  return Array.from({ length: values.length / 8 }, (_, step) => values.readFloatLE(8 * step));
}

const latest = async (sampler: Sampler) =>
  Object.fromEntries((await sampler.latest()).tasks.map(({ taskId, used }) => [taskId, used.cpus]));

test("[USE2] [USE4] a new task is measured at once, and its service's history outlives it", async (t) => {
  const sampler = bench(t, { old: steady(1), new: steady(2) }).open();
  sampler.put(task('old'));
  await pass(t, 1000);
  assert.deepEqual(await latest(sampler), { old: 1 });
  assert.deepEqual((await sampler.latest()).host, { cpus: 4, memoryBytes: 400 });
  await pass(t, 12_000);
  sampler.put(task('new'));
  await pass(t, 10_000);
  sampler.put(task('old', true));
  await pass(t, 10_000);
  assert.deepEqual(await latest(sampler), { new: 2 });
  assert.deepEqual(cpusOf(sampler, 'web', 40_000), [NaN, 1, 3, 2]);
  assert.deepEqual(cpusOf(sampler, 'new', 40_000), [NaN, NaN, 2, 2]);
  assert.deepEqual(cpusOf(sampler, 'old', 40_000), []);
  await sampler.close();
});

test('[USE4] a meter that hangs or fails becomes unknown, and holds back no other', async (t) => {
  let [isBroken, hung] = [false, 0];
  const { open, warnings } = bench(t, {
    good: steady(1),
    hangs: () => (isBroken ? new Promise(() => void (hung += 1)) : steady(1)()),
    fails: () => (isBroken ? Promise.reject(new Error('broken')) : steady(1)()),
  });
  const sampler = open();
  for (const id of ['good', 'hangs', 'fails']) sampler.put(task(id));
  await pass(t, 13_000);
  isBroken = true;
  await pass(t, 40_000);
  assert.deepEqual(await latest(sampler), { good: 1 });
  assert.deepEqual(cpusOf(sampler, 'good', 50_000), [1, 1, 1, 1, 1]);
  assert.deepEqual(cpusOf(sampler, 'hangs', 50_000), [1, 1, 1, NaN, NaN]);
  assert.deepEqual([hung, warnings], [1, ["cannot measure a task's usage"]]);
  await sampler.close();
});

test('[USE5] the history survives a restart; a damaged file and a failed save are warnings', async (t) => {
  const { open, file, warnings } = bench(t, { a: steady(1) });
  const first = open();
  first.put(task('a'));
  await pass(t, 23_000);
  await first.close();
  await pass(t, 10_000);
  const second = open();
  second.put(task('a'));
  await pass(t, 10_000);
  assert.deepEqual(cpusOf(second, 'web', 40_000), [1, 1, NaN, 1]);
  assert.equal(cpusOf(second, HOST_SERIES, 86_400_000).at(-1), 4);
  await second.close();
  assert.deepEqual(warnings, []);

  const whole = readFileSync(file);
  const damaged = [
    whole.subarray(0, 5),
    whole.subarray(0, -4),
    whole.with(100, 1),
    whole.with(12, 50),
  ];
  for (const bytes of damaged) {
    writeFileSync(file, bytes);
    const sampler = open();
    assert.deepEqual(cpusOf(sampler, 'web', 40_000), []);
    assert.match(warnings.splice(0).join(), /^cannot read the usage history/);
    await sampler.close();
  }
  const sampler = open();
  rmSync(file);
  mkdirSync(file);
  await sampler.close();
  assert.deepEqual(warnings, ['cannot save the usage history']);
});

test('[OOM3] each change of the kill counter is passed on', async (t) => {
  let oomKills = 0;
  const { open, kills } = bench(t, {
    a: () => ({ atMs: Date.now(), cpuSeconds: 0, memoryBytes: 0, oomKills }),
  });
  const sampler = open();
  sampler.put(task('a'));
  for (oomKills of [0, 2, 2, 3]) await pass(t, 10_000);
  assert.deepEqual(kills, ['a 2', 'a 3']);
  await sampler.close();
});
