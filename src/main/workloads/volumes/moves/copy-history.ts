/** The bounded record of the standby copies that the cluster has started (VMOV55). */
import { startedOn } from '../../../../shared/model/data/unknown-copies.ts';
import {
  CopyHistory,
  type CopyStamp,
  type StartedCopies,
  type VolumeRecord,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { copyHistories } from '../stored.ts';

/** An id is needed only until the node has reported the copy. */
const RUN_IDS_MAX = 8;
/** The host of a removed node may join again, with its copies. */
const REMOVED_NODES_MAX = 8;

export const historyOf = (view: View, name: string): CopyHistory =>
  copyHistories.find(view, name)[0]?.value ?? CopyHistory.create({ name });

export const withStarted = (history: CopyHistory, started: StartedCopies): CopyHistory => ({
  ...history,
  standbys: [...history.standbys.filter(({ nodeId }) => nodeId !== started.nodeId), started],
});

export function storeHistory(tx: Transaction, history: CopyHistory, newId: () => string): void {
  const [stored] = copyHistories.find(tx, history.name);
  if (stored === undefined) copyHistories.create(tx, newId(), history);
  else copyHistories.update(tx, stored.id, history);
}

export const ofRemovedNodes = (view: View, { standbys }: CopyHistory): readonly StartedCopies[] =>
  standbys.filter(({ nodeId }) => view.nodes.get(nodeId) === undefined);

/** The volume's history with a run that is about to begin. */
export function withRun(view: View, name: string, nodeId: string, runId: string): CopyHistory {
  const history = historyOf(view, name);
  const dropped = ofRemovedNodes(view, history).slice(0, -REMOVED_NODES_MAX);
  const standbys = history.standbys.filter((each) => !dropped.includes(each));
  const started = startedOn(history, nodeId);
  const runIds = [...started.runIds, runId].slice(-RUN_IDS_MAX);
  return withStarted({ ...history, standbys }, { ...started, runIds });
}

/** For the copy that is being made. Undefined if an earlier version has begun it. */
export function stampOf(view: View, { name, epoch, copyRun }: VolumeRecord): CopyStamp | undefined {
  const { nodeId, settled, runIds } = startedOn(
    historyOf(view, name),
    copyRun?.target?.nodeId ?? '',
  );
  const runId = runIds.find((id) => id === copyRun?.id);
  if (runId === undefined) return undefined;
  return { nodeId, number: settled + 1, runId, epoch, startedAt: copyRun?.startedAt };
}
