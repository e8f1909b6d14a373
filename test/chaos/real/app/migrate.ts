/** The shop's migration. It records each of its runs, and fails while the test holds its lock. */
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { queryAt } from '../../../../examples/shop/app/postgres.ts';

const release = readFileSync('/app/release', 'utf8');
if (existsSync(`/probe/${release}.lock`)) throw new Error('lock timeout');

// Long enough for a fault to arrive.
await sleep(4000);
const RECORD = 'INSERT INTO migrations VALUES ($1, $2) ON CONFLICT DO NOTHING';
const run = randomUUID();
for (let attempts = 60; ; attempts -= 1) {
  try {
    await queryAt('db', RECORD, release, run);
    break;
  } catch (error) {
    if (attempts === 0) throw error;
    await sleep(1000);
  }
}
