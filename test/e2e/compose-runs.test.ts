/** Generated projects run on three nodes as under Docker Compose, or the deploy says how they differ. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compareRuns, type Outcome, reportOf, whyNoRuns } from '../compose/running/seeds.ts';
import { TEST_SEED } from '../support/seed.ts';

const COUNT = 40;
const FIRST = (Math.abs(Number(TEST_SEED - 1n)) % 1_000_000) * COUNT + 1;

test(
  'generated projects differ from Compose only as announced',
  { skip: whyNoRuns() },
  async () => {
    const seeds = Array.from({ length: COUNT }, (_, at) => FIRST + at);
    const outcomes: Outcome[] = [];
    await compareRuns({ seeds, jobs: 4 }, (outcome) => outcomes.push(outcome));
    assert.equal(outcomes.length, COUNT);
    const failed = outcomes.filter(({ failures }) => failures.length > 0);
    const hint = 'Repeat a seed with: npm run compose-runs -- --keep DIRECTORY SEED';
    assert.equal(failed.length, 0, [...failed.map(reportOf), hint].join('\n'));
  },
);
