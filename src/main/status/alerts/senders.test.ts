import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { AlertState, StoredAlert } from '../../../shared/wire/gen/alerts.ts';
import { BackupHold } from '../../../shared/wire/gen/backups.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { ProblemList } from '../../../shared/wire/gen/problems.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { silentLog } from '../../log.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { SecretKind } from '../../cluster/store/secret-kind.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { exemptTarget, holdBackups, resumeBackups } from '../../workloads/volumes/backups/hold.ts';
import { protectionProblems } from '../problems/data/protections.ts';
import type { Send } from './context.ts';
import { LeaderSender } from './senders.ts';
import { alertStates, putAlert, stateOf } from '../alert-records/stored.ts';

/** The seconds until a new leader, whose list lacks a problem that was sent, queues the recovery. */
async function secondsToRecovery(state: NodeStatusState, warnings: string[]): Promise<number> {
  let seconds = 0;
  const env = { ...realEnv, nowMs: () => 1_800_000_000_000 + seconds * 1000 };
  const { store } = openMemoryStore(env);
  const entry = { ...StoredAlert.create({ alert: { name: 'team' } }), id: 'a1' };
  await store.update((tx) => {
    tx.nodes.create(Node.create({ id: 'n1', status: { state } }));
    putAlert(tx, entry);
    alertStates.create(tx, entry.id, AlertState.create({ open: [{ key: 'k' }] }));
  });
  const subscribe = (listener: (list: ProblemList) => void): Disposable => {
    listener(ProblemList.create({ warnings }));
    return new DisposableStack();
  };
  const term = { store, env, log: silentLog, signal: new AbortController().signal };
  using sender = new LeaderSender(term, { subscribe }, () => assert.fail());
  for (; seconds < 1000; seconds += 1) {
    sender.tick([entry]);
    if (store.head((view) => stateOf(view, entry.id)).pending !== undefined) break;
  }
  return seconds;
}

test('[ALR5] a new leader waits for nodes and for failed checks, but not forever', async () => {
  const holdAndWindow = 2;
  assert.equal(await secondsToRecovery(NodeStatusState.READY, []), 15 + holdAndWindow);
  assert.equal(await secondsToRecovery(NodeStatusState.UNKNOWN, []), 120 + holdAndWindow);
  assert.equal(await secondsToRecovery(NodeStatusState.READY, ['no ports']), 120 + holdAndWindow);
});

/** The types of the messages in five minutes, and the problems of a hold, in a cluster without a backup target. */
async function sentAfter(change: (tx: Transaction) => void, problems: { key: string }[] = []) {
  let seconds = 0;
  const env = { ...realEnv, nowMs: () => 1_800_000_000_000 + seconds * 1000 };
  const { store } = openMemoryStore(env);
  const alert = { name: 'monitor', heartbeat: { seconds: 60 } };
  const entry = { ...StoredAlert.create({ alert }), id: 'a1' };
  await store.update((tx) => putAlert(tx, entry));
  await store.update(change);
  const subscribe = (listener: (list: ProblemList) => void): Disposable => {
    listener(ProblemList.create({ problems }));
    return new DisposableStack();
  };
  const types = new Set<string>();
  const send: Send = async (_, { type }) => void types.add(type);
  const term = { store, env, log: silentLog, signal: new AbortController().signal };
  using sender = new LeaderSender(term, { subscribe }, send);
  for (; seconds < 300; seconds += 1) {
    sender.tick([entry]);
    await nextTurn();
  }
  const listed = store.view((view) => protectionProblems(view, env.nowMs()));
  return { types: [...types], listed: listed.map(({ code, reason }) => `${code}: ${reason}`) };
}

const restore = (tx: Transaction): void => holdBackups(tx, 'hold');

test('[ALR17] a restored cluster sends alerts, but no heartbeats until it is resumed', async () => {
  const held = await sentAfter(restore);
  assert.deepEqual(held.types, []);
  assert.match(held.listed.join(), /^backup-read-only: no heartbeats are sent, because .*restored/);
  assert.deepEqual((await sentAfter(restore, [{ key: 'k' }])).types, ['problems']);
  const withOwnTarget = await sentAfter((tx) => {
    restore(tx);
    exemptTarget(tx, 'own');
  });
  assert.deepEqual(withOwnTarget, held);
  const resumed = await sentAfter((tx) => {
    restore(tx);
    resumeBackups(tx, realEnv);
  });
  assert.deepEqual(resumed, { types: ['heartbeat'], listed: [] });
});

test('[ALR17] a cluster that an earlier version has restored keeps its heartbeats', async () => {
  const holds = new SecretKind('com.skein.backup-hold/', BackupHold);
  const earlier = await sentAfter((tx) => holds.write(tx, 'hold', BackupHold.create(), 'hold'));
  assert.deepEqual(earlier, { types: ['heartbeat'], listed: [] });
});
