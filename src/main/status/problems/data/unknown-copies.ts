/** Standby copies that the cluster has no record of starting (VMOV57). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { unknownCopiesOf } from '../../../../shared/model/data/unknown-copies.ts';
import { directoryVolumeName } from '../../../../shared/model/data/volumes.ts';
import { byCaptureTime, datedSetAside } from '../../../../shared/model/data/data-order.ts';
import type { SetAsideData } from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { byId } from '../../../workloads/volumes/moves/groups.ts';
import { copyHistories, volumeRecords } from '../../../workloads/volumes/stored.ts';
import type { Found } from '../source.ts';
import { stackOfServices } from './protections.ts';
import { hostDate, hostTimeText } from '../../../../shared/model/host-time.ts';
import { decisionSentences, unknownDecisions } from './unknown-decisions.ts';

const foundText = (names: readonly string[], { place, at }: SetAsideData): string =>
  `node ${place?.hostname ?? ''} has a copy of ${names.join(', ')} from ${hostTimeText(at)} that the cluster has no record of, ` +
  'as after a return to a snapshot or a cluster backup';

/** The volumes that were copied together have one problem. */
function ofVolumes(view: View): readonly Found[] {
  const newest = volumeRecords
    .all(view)
    .toSorted(byId)
    .flatMap(({ id, value }) =>
      unknownCopiesOf(value)
        .slice(0, 1)
        .map((data) => ({ id, record: value, data })),
    );
  const groups = Map.groupBy(
    newest,
    ({ data }) => `${data.place?.nodeId} ${hostDate(data.at).getTime()}`,
  );
  const decisions = newest.length === 0 ? [] : unknownDecisions(view);
  return [...groups.values()].flatMap((members): Found[] => {
    const [first] = members;
    const decision = decisions.find(({ names }) => names.includes(first?.record.name ?? ''));
    if (first === undefined || decision === undefined) return [];
    const { id: objectId, record } = first;
    const users = members.flatMap((each) => each.record.users.map(({ service }) => service));
    const reason = decisionSentences(view, decision).join('. ');
    const command = skeinCommand('volume', 'ls', '--all');
    return [
      {
        code: 'unknown-copy',
        kind: 'volume',
        objectId,
        name: record.name,
        stack: stackOfServices(view, users),
        reason,
        command,
      },
    ];
  });
}

/** The copies of volumes that the cluster does not know either are one problem of their node. */
function ofNodes(view: View): readonly Found[] {
  const orphans = copyHistories
    .all(view)
    .flatMap(({ value: { name, orphans: all } }) => all.map((data) => ({ name, data })))
    .toSorted((a, b) => byCaptureTime(datedSetAside(a.data), datedSetAside(b.data)));
  const byNode = Map.groupBy(orphans, ({ data }) => data.place?.nodeId ?? '');
  return [...byNode].flatMap(([objectId, members]): Found[] => {
    const data = members[0]?.data;
    if (data === undefined) return [];
    const names = [...new Set(members.map(({ name }) => name))].toSorted();
    const directories = members.map((each) => directoryVolumeName(each.name, each.data.directory));
    const reason =
      `${foundText(names, data)}. The cluster has no such volume. To take the copy, deploy its services again; this problem then names the command. ` +
      `It may be the only copy of that data. To delete it, run "docker volume rm ${directories.join(' ')}" on that node`;
    const name = data.place?.hostname ?? '';
    return [
      {
        code: 'unknown-copy',
        kind: 'node',
        objectId,
        name,
        reason,
        command: skeinCommand('stack', 'ls'),
      },
    ];
  });
}

export const unknownCopyProblems = (view: View): readonly Found[] => [
  ...ofVolumes(view),
  ...ofNodes(view),
];
