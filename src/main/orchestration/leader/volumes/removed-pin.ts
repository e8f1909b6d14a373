/** Keeps a task whose volume has no data yet away from the data that a removal or reset has left under the same name (VAPI76). */
import { volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { localVolumesOf } from '../../../../shared/model/data/volumes.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { hasRemovedData, removedData } from '../../../workloads/volumes/removed-data.ts';
import { placeOf, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { narrow, type Pin } from './pin.ts';

export function withoutRemovedData(view: View, row: TaskRow, ofOthers: Pin): Pin {
  const claimant = claimantOf(row);
  let pin = ofOthers;
  for (const { source } of localVolumesOf(claimant.spec)) {
    const { name } = volumeNameOf(source, claimant);
    const entries = removedData.find(view, name);
    if (pin.problem !== '' || entries.length === 0) continue;
    const nodes = [...view.nodes.all()];
    const avoided = nodes.filter(
      ({ id }) => pin.homes?.includes(id) !== false && hasRemovedData(view, id, name),
    );
    if (avoided.length === 0) continue;
    const allowed = nodes.filter((node) => !avoided.includes(node)).map(({ id }) => id);
    const where = avoided.map((node) => placeOf(node).hostname).join(', ');
    const remove = `run "docker volume rm ${name}" there`;
    const why = volumeRecords
      .find(view, name)
      .some(({ id }) => entries.some(({ value }) => value.recordId === id))
      ? `reset and still has old data on ${where} (to return to that data, run "skein volume adopt ${name} NODE"; to delete it and use that node, ${remove})`
      : `removed and still has old data on ${where} (to use that node, ${remove})`;
    const lead = `${CAUSE_WORDS.volume}${name}, which was ${why}`;
    pin = narrow(pin, allowed.toSorted(), lead, lead);
  }
  return pin;
}
