/**
 * Compares the scheduler with the brute-force reference (`Oracle`) on spread preferences. It uses
 * more label values, with more uneven numbers of nodes, than the other property tests.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { fc } from '../../../../test/support/fast-check.ts';
import { Placer } from './placer.ts';
import { nodeFacts, profile } from './testing/fixtures.ts';
import { Oracle } from './testing/oracle.ts';

const SERVICES = 3;
const CPU = 1e9;

const node = fc.record({
  zone: fc.nat(11),
  rack: fc.nat(2),
  nanoCpus: fc.integer({ min: 0, max: 12 }).map((cpus) => cpus * CPU),
});
const batch = fc.record({ service: fc.nat(SERVICES - 1), count: fc.integer({ min: 1, max: 40 }) });

test('[PL13] [PL14] [PL57] the scheduler spreads tasks over label values like the brute-force reference, whatever the number and capacity of the nodes per value', async () => {
  const spread = ['node.labels.zone', 'node.labels.rack'];
  const of = [
    profile({ preferences: spread, nanoCpus: CPU }),
    profile({ preferences: spread.slice(0, 1) }),
  ];
  await fc.assert(
    fc.property(
      fc.array(node, { minLength: 1, maxLength: 40, size: 'max' }),
      fc.array(batch, { maxLength: 8 }),
      (nodes, batches) => {
        const placer = new Placer();
        const oracle = new Oracle();
        nodes.forEach(({ zone, rack, nanoCpus }, number) => {
          const labels = { zone: `z${zone}`, rack: `r${rack}` };
          const facts = nodeFacts({ nanoCpus }, { labels });
          placer.apply({ t: 'node', node: number, facts });
          oracle.nodes.set(number, facts);
        });
        of.forEach((facts, number) => placer.apply({ t: 'profile', profile: number, facts }));
        const shapes = Int32Array.from({ length: SERVICES }, (_, service) => service);
        const profiles = shapes.map((service) => service % of.length);
        placer.apply({ t: 'shapes', shapes, services: shapes, profiles });
        for (const shape of shapes) oracle.addShape(shape, shape, of[shape % of.length]!);
        let task = 0;
        for (const { service, count } of batches) {
          const tasks = Int32Array.from({ length: count }, () => task++);
          placer.apply({ t: 'place', tasks, shapes: new Int32Array(count).fill(service) });
          for (const one of tasks) oracle.place(one, service);
          const decided = placer.turn(0);
          assert.deepEqual(
            Array.from(decided.tasks, (one, i) => [one, decided.nodes[i]]),
            oracle.turn(0).map(({ task: one, node: on }) => [one, on]),
          );
        }
      },
    ),
    { numRuns: RUNS_LONG ? 100 : 30 },
  );
});
