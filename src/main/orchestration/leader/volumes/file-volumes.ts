/** Gives each written single file a volume, if its stack has backups (BIND42). */
import { stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import { hasMountAbility, keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Controller, Leading } from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { changedCopiesOf } from '../../../workloads/volumes/node-data/file-copies.ts';
import { fileVolumesOf, olderNodeOf } from '../../../workloads/volumes/node-data/file-volumes.ts';
import { serviceMountsRecords } from '../../../workloads/volumes/node-data/stored.ts';
import { isPreview } from '../../../workloads/previews/stored.ts';
import { placeOf, volumePolicies, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { placedTasksOf } from './host-pin.ts';

/** Tasks that are on several nodes, as during a move, are looked at again. */
const RETRY_MS = 5000;

function hasBackups(view: View, stack: string): boolean {
  const [policy] = volumePolicies.find(view, stackPolicyName(stack));
  return policy?.value.settings?.backup !== undefined && !isPreview(view, stack);
}

/** A record for each written file that lacks one. Undefined for a file whose tasks are not all on its node. */
function missingFileVolumes(view: View, nowMs: number): (VolumeRecord | undefined)[] {
  const uses = [...view.services.all()]
    .filter(({ spec }) => keptVersionsOf(spec.task).length > 0 && !isRun(spec.annotations))
    .filter((service) => hasBackups(view, stackOf(service) ?? ''))
    .flatMap((service) => fileVolumesOf(view, service.spec).map((each) => ({ ...each, service })))
    .filter(({ name }) => volumeRecords.find(view, name).length === 0);
  return [...Map.groupBy(uses, ({ name }) => name)].flatMap(([name, own]) => {
    const copies = own.flatMap(({ file }) => changedCopiesOf(view, file));
    if (copies.length === 0) return [];
    const services = [...new Set(own.map(({ service }) => service))];
    const rows = services.flatMap((service) => placedTasksOf(view, service));
    const copy = copies.findLast(({ nodeId }) =>
      rows.every((row) => isSameMachine(view, nodeId, row.nodeId)),
    );
    const node = view.nodes.get(copy?.nodeId ?? '');
    if (node === undefined || !hasMountAbility(node, 'file-volumes')) return undefined;
    if (olderNodeOf(view) !== undefined) return undefined;
    return VolumeRecord.create({
      name,
      source: name,
      mode: VolumeMode.FOLLOW,
      state: VolumeRecordState.BOUND,
      home: placeOf(node),
      epoch: 1,
      since: timestampOf(nowMs),
      users: services.map(({ spec }) => ({
        service: spec.annotations.name,
        slot: Number(spec.mode?.case === 'replicated'),
      })),
      stack: services.map(stackOf)[0] ?? '',
    });
  });
}

export const fileVolumes = ({ store, env }: Leading): Controller => ({
  name: 'file volumes',
  ignoresTasks: true,
  onChanges(changes, enqueue) {
    const isConcerned = changes.some((change) =>
      change.kind === 'service'
        ? keptVersionsOf(change.object.spec.task).length > 0
        : (serviceMountsRecords.of(change)?.value.changedFiles.length ?? 0) > 0 ||
          volumePolicies.of(change)?.value.coverage !== undefined,
    );
    if (isConcerned) enqueue('all');
  },
  *reconcile() {
    const missing = store.head((view) => missingFileVolumes(view, env.nowMs()));
    const records = missing.flatMap((record) => record ?? []);
    if (records.length > 0)
      yield (tx) => {
        for (const record of records) volumeRecords.create(tx, env.newId(), record);
      };
    return records.length < missing.length ? env.nowMs() + RETRY_MS : undefined;
  },
});
