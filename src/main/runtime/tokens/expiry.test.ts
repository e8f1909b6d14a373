import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hostMs } from '../../../shared/kit/env.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { isExpired } from '../../../shared/model/tokens.ts';
import { LeaderLab } from '../../orchestration/leader/testing/lab.ts';
import { tokenExpiry } from './expiry.ts';
import { newBearer, secretFor, tokenOf } from './stored.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

function setUp() {
  const lab = new LeaderLab();
  lab.lead(
    () => [],
    (term) => [tokenExpiry(term)],
  );
  /** Resolves with a function that says whether the token works. */
  const create = async (lifetimeMs: number, kind: 'token' | 'session' = 'token') => {
    const [bearer, nowMs] = [newBearer(), hostMs(lab.env)];
    const times = { createdAt: timestampOf(nowMs), expiresAt: timestampOf(nowMs + lifetimeMs) };
    const { secret } = secretFor(bearer, { name: 'ci', role: 'admin', ...times }, kind);
    await lab.write((tx) => tx.secrets.create(secret));
    return (): boolean =>
      !isExpired(lab.store.view((view) => tokenOf(view, bearer)) ?? assert.fail(), hostMs(lab.env));
  };
  return { lab, create };
}

test('[TOK75] a token works again after the clock was ahead for hours, unless it was created meanwhile', async () => {
  const { lab, create } = setUp();
  const older = await create(20 * DAY_MS);
  lab.clockErrorMs = 30 * DAY_MS;
  const newer = await create(12 * HOUR_MS, 'session');
  await lab.pass(5 * HOUR_MS);
  assert.deepEqual([older(), newer()], [false, true]);
  lab.clockErrorMs = 0;
  await lab.pass(HOUR_MS);
  assert.deepEqual([older(), newer()], [true, false]);
  await lab.pass(2 * DAY_MS);
  lab.clockErrorMs = 28 * DAY_MS;
  assert.ok(!newer(), 'it stays expired when its dates come');
});

test('[TOK76] an expired token or session stays expired when the clock is set back', async () => {
  const { lab, create } = setUp();
  const all = [await create(HOUR_MS), await create(HOUR_MS, 'session')];
  await lab.pass(HOUR_MS + 1000);
  lab.clockErrorMs = -HOUR_MS;
  for (const works of all) assert.ok(!works());
});

test('[TOK76] an expiry that no leader saw is recorded after a day', async () => {
  const { lab, create } = setUp();
  const works = await create(20 * DAY_MS);
  lab.clockErrorMs = 30 * DAY_MS;
  await lab.pass(DAY_MS + HOUR_MS);
  lab.clockErrorMs = 0;
  assert.ok(!works());
});
