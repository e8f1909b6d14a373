import assert from 'node:assert/strict';
import { test } from 'node:test';
import { USAGE, type UsageWindow, usageWindow } from '../../../shared/model/monitoring/usage.ts';
import { History, SERIES_MAX } from './history.ts';

const { sampleMs, hourMs, dayMs, dayStepMs } = USAGE;
const START_MS = 20_000 * dayMs;

/** Records `cpusAt(slot)` for a task and its service, where that is defined. */
function record(history: History, slots: number, cpusAt: (slot: number) => number | undefined) {
  for (let slot = 0; slot < slots; slot++) {
    const cpus = cpusAt(slot);
    const of = (id: string) =>
      new Map(cpus === undefined ? [] : [[id, { cpus, memoryBytes: 1000 * cpus }]]);
    history.record(START_MS + (slot + 1) * sampleMs, of('task'), of('service'));
  }
  return history;
}

function cpusOf(history: History, id: string, window: UsageWindow): number[] {
  const values = Buffer.from(history.read(id, window) ?? []);
  return Array.from({ length: values.length / 8 }, (_, step) => values.readFloatLE(8 * step));
}

const from = (offsetMs: number, stepMs: number, steps: number): UsageWindow => ({
  startMs: START_MS + offsetMs,
  stepMs,
  steps,
});

test('[USE1] an hour is kept at 10 seconds and a day at 5 minutes', () => {
  const slots = (2 * dayMs) / sampleMs;
  const history = record(new History(), slots, (slot) => slot);
  const nowMs = START_MS + 2 * dayMs + 5000;
  assert.deepEqual(
    cpusOf(history, 'task', usageWindow(nowMs, hourMs, Infinity)),
    Array.from({ length: 360 }, (_, step) => slots - 360 + step),
  );
  const day = Array.from({ length: 288 }, (_, step) => slots / 2 + 30 * step + 14.5);
  for (const id of ['task', 'service']) {
    assert.deepEqual(cpusOf(history, id, usageWindow(nowMs, dayMs, Infinity)), day);
  }
  assert.deepEqual(cpusOf(history, 'task', usageWindow(nowMs, 60_000, 2)), [slots - 5, slots - 2]);
  assert.equal(history.read('task', from(0, dayStepMs, 200)), undefined);
});

test('[USE1] time without samples is a gap, also after the ring has wrapped or the clock was set back', () => {
  const history = record(new History(), 400, (slot) => (slot === 398 ? undefined : 1));
  assert.deepEqual(cpusOf(history, 'task', from(397 * sampleMs, sampleMs, 4)), [1, NaN, 1, NaN]);
  const put = (slot: number) => {
    const wholes = new Map([['task', { cpus: 2, memoryBytes: 0 }]]);
    history.record(START_MS + (slot + 1) * sampleMs, wholes, new Map());
  };
  put(390);
  put(392);
  assert.deepEqual(cpusOf(history, 'task', from(389 * sampleMs, sampleMs, 5)), [1, 2, NaN, 2, NaN]);
  assert.equal(history.read('task', from(27 * sampleMs, sampleMs, 7)), undefined);
});

test('[USE2] a task that moves to another node counts once in the sum of its service', () => {
  const left = record(new History(), 45, (slot) => (slot < 40 ? 3 : undefined));
  const arrived = record(new History(), 45, (slot) => (slot < 40 ? undefined : 3));
  for (const window of [from(dayStepMs, dayStepMs, 1), from(35 * sampleMs, 10 * sampleMs, 1)]) {
    const [[a = 0], [b = 0]] = [
      cpusOf(left, 'service', window),
      cpusOf(arrived, 'service', window),
    ];
    assert.equal(a + b, 3);
    assert.deepEqual(cpusOf(arrived, 'task', window), [3]);
  }
});

test('[USE3] series expire after a day, and the idlest give way at the limit', () => {
  const history = record(new History(), 1, () => 1);
  history.record(START_MS + dayMs, new Map(), new Map());
  assert.equal(history.series.size, 2);
  history.record(START_MS + dayMs + hourMs, new Map(), new Map());
  assert.equal(history.series.size, 0);
  const used = { cpus: 1, memoryBytes: 1 };
  for (let id = 0; id <= SERIES_MAX; id++) {
    history.record(START_MS + 2 * dayMs, new Map([['host', used]]), new Map([[`s${id}`, used]]));
  }
  assert.equal(history.series.size, SERIES_MAX);
  assert.deepEqual(
    ['host', 's1', 's2'].map((id) => history.series.has(id)),
    [true, false, true],
  );
});
