import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code } from '../../../shared/rpc/errors.ts';
import { open } from '../../cluster/store/testing/store-kit.ts';
import { addCode, redeem, SESSIONS_MAX } from './sessions.ts';
import { tokenOf } from './stored.ts';

const HOUR_MS = 3_600_000;

test('[CNS2] a login code expires after 60 s', async () => {
  const { store } = open();
  const code = await store.update((tx) => addCode(tx, 'ana\n', 0));
  const redeemAt = (nowMs: number) => store.update((tx) => redeem(tx, code, nowMs));
  await assert.rejects(redeemAt(60_000), { code: Code.UNAUTHENTICATED });
  const bearer = await redeemAt(59_000);
  const token = store.view((view) => tokenOf(view, bearer));
  assert.deepEqual([token?.name, token?.expiresAt?.seconds], ['console:ana_', 59 + 12 * 3600]);
});

test('[CNS3] the oldest sessions and the expired ones are removed', async () => {
  const { store } = open();
  const logIn = (nowMs: number) => store.update((tx) => redeem(tx, addCode(tx, '', nowMs), nowMs));
  const bearers: string[] = [];
  for (let at = 0; at <= SESSIONS_MAX; at += 1) bearers.push(await logIn(at));
  const valid = store.view((view) => bearers.filter((bearer) => tokenOf(view, bearer)));
  assert.deepEqual(valid, bearers.slice(1));
  await logIn(13 * HOUR_MS);
  assert.equal(
    store.view(({ secrets }) => secrets.size),
    1,
  );
});
