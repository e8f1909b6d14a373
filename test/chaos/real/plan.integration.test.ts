import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEPLOYS } from './deploys.ts';
import { FAULTS } from './faults.ts';
import { OPERATIONS } from './operations.ts';
import {
  clockPlanOf,
  FAILOVER,
  MEASURE,
  needsFakeClock,
  parseStep,
  planOf,
  randomStepsOf,
  SHORT_SEED,
  snapshotPlanOf,
  snapshotTraitsOf,
  startsOnLastRelease,
  traitsOf,
  writerPlanOf,
} from './plan.ts';

const plans = Array.from({ length: 100 }, (_, seed) => planOf(seed, 18));
const secondPlans = plans.map((_, seed) => snapshotPlanOf(seed, 18));
const writerPlans = plans.map((_, seed) => writerPlanOf(seed));
const clockPlans = plans.map((_, seed) => clockPlanOf(seed));

test('a seed always gives the same steps, and a longer run only adds steps', () => {
  for (const [seed, plan] of plans.entries()) assert.deepEqual(planOf(seed, 20).slice(0, 18), plan);
  assert.equal(new Set(plans.map(String)).size, plans.length);
});

test('the seeds and the measurement use every operation and fault', () => {
  const parts = [...plans, ...secondPlans, ...writerPlans, ...clockPlans, MEASURE, FAILOVER]
    .flat()
    .flatMap((text) => parseStep(text).text.split('+'));
  assert.deepEqual(
    new Set(parts.map((part) => part.split('@')[0])),
    new Set(Object.keys({ ...OPERATIONS, ...FAULTS })),
  );
});

test('operations run together only if they change different things, and only with faults that they allow', () => {
  for (const { text, operations, fault } of [...plans, ...secondPlans].flat().map(parseStep)) {
    const changes = operations.flatMap(({ operation }) => operation.changes);
    assert.equal(new Set(changes).size, changes.length, text);
    for (const { operation } of operations) {
      if (fault && operation.faults)
        assert.ok(
          operation.faults.some((name) => FAULTS[name] === fault.fault),
          text,
        );
    }
  }
});

test('the short seed cuts the power of the leader during a deploy and a move', () => {
  assert.match(String(randomStepsOf(SHORT_SEED, 1)), /^deploy@\w+\+move@\w+\+power-cut@leader/);
});

test('four seeds in five force an automatic failover within five steps', () => {
  assert.equal(plans.filter((plan) => /protect@.*auto-/.test(String(plan.slice(0, 5)))).length, 80);
});

test('any ten consecutive seeds have each trait and hazard several times in their first five steps', () => {
  const runs = plans.map((plan, seed) => String([...traitsOf(seed), ...plan.slice(0, 5)]));
  const minimums: [RegExp, number][] = [
    [/slow-start.*crash-database/, 3],
    [/long-check.*break-database/, 3],
    [/leak-memory/, 3],
    [/pooled.*auto-/, 5],
    [/registry.*auto-/, 4],
    [/auto-stall-disk/, 2],
    [/auto-fail-disk/, 2],
    [/stall-disk@db:.*failover-failed-disk/, 2],
  ];
  for (let first = 0; first + 10 <= runs.length; first += 1) {
    for (const [choice, minimum] of minimums) {
      const count = runs.slice(first, first + 10).filter((run) => choice.test(run)).length;
      assert.ok(count >= minimum, `${choice} occurs ${count} times from seed ${first}`);
    }
  }
});

test('any ten consecutive seeds have pools on no, some and all hosts, and fill one', () => {
  for (let first = 0; first + 10 <= plans.length; first += 1) {
    const counts = Array.from(
      { length: 10 },
      (_, at) => traitsOf(first + at).filter((trait) => trait.startsWith('btrfs-')).length,
    );
    assert.deepEqual(new Set(counts), new Set([0, 1, 2, 3]));
    assert.match(String(plans[first + counts.indexOf(3)]?.slice(0, 8)), /fill-pool.*switch-pool/);
  }
});

test('any five consecutive seeds have each of the five deploys in their first six steps', () => {
  for (let first = 0; first + 5 <= plans.length; first += 1) {
    const steps = plans.slice(first, first + 5).flatMap((plan) => plan.slice(0, 6));
    const names = new Set(steps.map((text) => text.split('@')[0]));
    assert.deepEqual(new Set(Object.keys(DEPLOYS)).difference(names), new Set());
  }
});

test('any five consecutive seeds deploy each API behind nginx, and lose the client, the leader and both', () => {
  const steps = plans.map((plan) => plan.find((text) => text.startsWith('app-')));
  const choices = [
    /good/,
    /slow/,
    /crashing/,
    /errors/,
    /killed@\w+$/m,
    /killed.*leader/,
    /^app-\w+@.*leader/m,
  ];
  for (let first = 0; first + 5 <= steps.length; first += 1)
    for (const choice of choices) assert.match(steps.slice(first, first + 5).join('\n'), choice);
});

test('the three seeds from a multiple of six are distant, and have the late address and both firewalls', () => {
  for (const seed of plans.keys()) assert.equal(traitsOf(seed).includes('distant'), seed % 6 < 3);
  for (let first = 0; first + 3 <= plans.length; first += 6)
    assert.match(
      String(plans.slice(first, first + 3)),
      /late-firewall@.*late-address@.*late-firewall-all@/,
    );
});

test('any five consecutive seeds have each set of snapshots, both clusters and both decisions', () => {
  const runs = secondPlans.map((plan, seed) =>
    [...snapshotTraitsOf(seed), ...plan.filter((text) => text.startsWith('snapshot-'))].join(' '),
  );
  const choices = [
    /^one-manager snapshot-[\w-]+@leader$/m,
    /^one-manager db-on-worker .*@leader$/m,
    /@standby$/m,
    /@(db\.standby|standby\.db)$/m,
    /@h\d\.h\d\.h\d$/m,
    /^snapshot-/m,
    /take-\w+@(leader|h\d)/,
    /carry-on@(leader|h\d)/,
  ];
  for (let first = 0; first + 5 <= runs.length; first += 1)
    for (const choice of choices) assert.match(runs.slice(first, first + 5).join('\n'), choice);
});

test('a cluster with one manager gets no step that needs three', () => {
  const steps = secondPlans.filter((_, seed) => snapshotTraitsOf(seed).includes('one-manager'));
  assert.doesNotMatch(String(steps), /demote|replace-node|failover|split-others|upgrade/);
});

test('a clock step is alone in its run, and any ten consecutive seeds move to the leader and to a follower', () => {
  assert.ok(![...plans, ...secondPlans, MEASURE, FAILOVER].some(needsFakeClock));
  for (let first = 0; first + 10 <= clockPlans.length; first += 1) {
    const runs = clockPlans.slice(first, first + 10).filter(needsFakeClock);
    assert.deepEqual(
      new Set(runs.map(String)),
      new Set(['clock-failover@leader', 'clock-failover@follower']),
    );
  }
});

test('an upgrade is always the first step', () => {
  assert.ok(plans.some(startsOnLastRelease));
  assert.ok(!plans.some((plan) => startsOnLastRelease(plan.slice(1))));
});

test('a step is read from its text', () => {
  const { operations, fault } = parseStep('deploy@h1+power-cut@leader:3:20');
  assert.deepEqual(operations, [{ operation: OPERATIONS.deploy, target: 'h1' }]);
  assert.deepEqual(fault, {
    fault: FAULTS['power-cut'],
    target: 'leader',
    delayMs: 3000,
    lastsMs: 20_000,
  });
  for (const text of [
    '',
    'deploy',
    'deploy@h4',
    'deploy@h1.h2',
    'snapshot-carry-on@h1.',
    'flood@h1',
    'isolate@h1:x',
    'isolate@h1+isolate@h2',
  ])
    assert.throws(() => parseStep(text), /cannot read the step/);
});
