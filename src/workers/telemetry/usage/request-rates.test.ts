import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countedSince } from '../../../main/network/https/request-totals.ts';
import { SeriesTotals } from '../../../main/workloads/telemetry/usage/core/totals.ts';
import { RequestRates } from './request-rates.ts';

const counts = (good: number, errors: number, latencySumMs: number) => [
  { serviceId: 'web', byClass: [0, good, 0, 0, errors], byLatency: [], latencySumMs },
];

test('[USG7] the requests of all entry nodes are added up, and weigh their latencies', () => {
  const [busy, quiet] = [new RequestRates(), new RequestRates()];
  busy.add(countedSince(counts(500, 7, 9000), counts(540, 7, 9400)));
  busy.add(countedSince(counts(540, 7, 9400), counts(580, 17, 9900)));
  // Its counts have started again.
  quiet.add(countedSince(counts(50, 0, 100), counts(0, 10, 1100)));
  const slot = () => {
    const totals = new SeriesTotals({ startMs: 0, stepMs: 10_000, steps: 1 });
    for (const [id, { cpus, memoryBytes }] of [...busy.take(), ...quiet.take()])
      totals.add(id, Float32Array.of(cpus, memoryBytes));
    return [totals.requestPoints('web'), totals.requestPoints('other')];
  };
  assert.deepEqual(slot(), [[{ timeMs: 0, requests: 10, errors: 2, latencyMs: 20 }], []]);
  assert.deepEqual(slot(), [[{ timeMs: 0, requests: 0, errors: 0, latencyMs: 0 }], []]);
});
