/** The data on which a task would be the first to start (FOR1). */
import {
  type DataUse,
  declaredTaskData,
  writesSharableData,
} from '../../../../shared/model/data/data.ts';
import { hasStarted } from './evidence.ts';
import { rowsOf } from '../rows.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { knownDataUses } from '../../../workloads/volumes/locate.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { recordsAt } from '../../../workloads/volumes/node-data/bind-index.ts';

/** The node adds what only it knows: a volume's marker also proves an earlier start. */
export function firstUsesOf(view: View, row: TaskRow): readonly DataUse[] {
  if (!writesSharableData(row.shared().spec)) return [];
  const { serviceId, slot, nodeId } = row;
  const started = [...new Set([slot === 0 && nodeId !== '' ? nodeId : slot, 1])]
    .flatMap((each) => rowsOf(view, serviceId, each))
    .filter(hasStarted);
  return knownDataUses(view, claimantOf(row)).filter(({ kind, key, writes }) => {
    if (!writes || kind === 'anonymous' || kind === 'file') return false;
    const isHere = (id = ''): boolean =>
      nodeId === '' || kind === 'remote' || isSameMachine(view, nodeId, id);
    const hasWritten = (other: TaskRow): boolean =>
      isHere(other.nodeId) &&
      declaredTaskData(claimantOf(other)).some((use) => use.writes && use.key === key);
    return (
      !started.some(hasWritten) &&
      !recordsAt(view, key).some(({ isUsed, home }) => isUsed && isHere(home?.nodeId))
    );
  });
}
