import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AlertState, StoredAlert } from '../../../shared/wire/gen/alerts.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { ProblemList } from '../../../shared/wire/gen/problems.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { silentLog } from '../../log.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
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
  using sender = new LeaderSender(term, { subscribe, conditions: () => assert.fail() }, () =>
    assert.fail(),
  );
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
