/** Where a one-off command finds its service's data, and whether it may write to it (RUN2). */
import {
  type Claimant,
  claimantOfSlot,
  type DataUse,
  declaredTaskData,
  isOnNode,
  isSameData,
  declaredSpecData,
  writesSharableData,
} from '../../../../shared/model/data/data.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { isJob } from '../../../../shared/model/checks/service-checks.ts';
import { mayOverlap, sharesData } from '../../../../shared/model/data/data-sharing.ts';
import { mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { routedPorts } from '../../../../shared/model/routes/routed-ports.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { isLocalVolume, isSticky, MODE_LABEL } from '../../../../shared/model/data/volumes.ts';
import { isLive } from '../../../../shared/model/states.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { type Mount, MountVolumeOptions } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { bindingsOf, holderSlotsOf } from '../../../workloads/volumes/bindings.ts';
import { unrecordedOf } from '../../../workloads/volumes/holders.ts';
import { knownDataUses, policyOf } from '../../../workloads/volumes/locate.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { bindHolderSlotsOf } from '../../../workloads/volumes/node-data/binds.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { newestFirst } from '../services/core/tasks.ts';
import { dataPinOf } from '../volumes/data-pin.ts';
import { hasStarted } from '../volumes/evidence.ts';
import { writtenBy } from '../volumes/stopping-writers.ts';

export type RunData = {
  readonly mounts: readonly Mount[];
  /** The targets of the mounts that were made read-only. */
  readonly readOnly: readonly string[];
  /** Undefined if the service has no data on any node. */
  readonly node: Node | undefined;
  /** False if the volumes' records lead to that node. A constraint would keep them from moving. */
  readonly needsConstraint: boolean;
};

/** A run has another name and slot, so templates are expanded for the service. */
function sourceOf({ source }: Mount, owner: Claimant): string {
  const { name, scope } = volumeNameOf(source, owner);
  return scope === 'node' || scope === 'task'
    ? source.replaceAll(
        /\{\{\s*\.(?:Service\.\w+|Task\.Slot)\s*\}\}/g,
        (part) => volumeNameOf(part, owner).name,
      )
    : name;
}

/** The data that tasks write to from this node, or are about to. */
function writtenData(view: View, node: Node | undefined): readonly DataUse[] {
  const isNear = ({ nodeId }: TaskRow): boolean =>
    node === undefined || nodeId === '' || isSameMachine(view, nodeId, node.id);
  const uses = [...view.services.all()].flatMap((service) => {
    if (!writesSharableData(service.spec.task)) return [];
    const rows = view.tasks.byService(service.id);
    if (rows.length === 0 && isRun(service.spec.annotations))
      return declaredTaskData(claimantOfSlot(service, 0));
    return rows
      .filter(isLive)
      .flatMap((row) => writtenBy(row).filter(({ kind }) => kind === 'remote' || isNear(row)));
  });
  return uses.filter(({ writes }) => writes);
}

/** Keeps a run from creating the record of a volume that is not tracked for its service. */
function untracked(mount: Mount): Mount {
  const options = mount.volumeOptions ?? MountVolumeOptions.create();
  return {
    ...mount,
    volumeOptions: { ...options, labels: { ...options.labels, [MODE_LABEL]: 'per-node' } },
  };
}

/** The slot whose data the run gets, and that data's node. */
function ownerOf(view: View, service: Service): { owner: Claimant; node: Node | undefined } {
  const { mode } = service.spec;
  const [holder] = [...holderSlotsOf(view, service), ...bindHolderSlotsOf(view, service)];
  const hasData = declaredSpecData(service.spec).some(isOnNode);
  const [last] = newestFirst(hasData ? view.tasks.byService(service.id) : [])
    .filter((row) => hasStarted(row) && row.slot === (holder ?? row.slot))
    .toSorted((a, b) => a.slot - b.slot || Number(isLive(b)) - Number(isLive(a)));
  const slot = holder ?? last?.slot ?? Number(mode?.case === 'replicated');
  const owner = { ...claimantOfSlot(service, slot), service };
  const { homes, preferred, problem } = dataPinOf(view, owner);
  if (problem !== '') throw failedPrecondition(`the service is ${problem}`);
  const available = homes?.flatMap((id) => view.nodes.get(id) ?? []).filter(isAvailable) ?? [];
  const home = (available.find(({ id }) => id === last?.nodeId) ?? available[0])?.id ?? homes?.[0];
  const node = view.nodes.get(home ?? preferred ?? last?.nodeId ?? '');
  // Without tracked data, the constraints decide, as they do for set-aside data on another node (RUN7).
  const allows = constraintTest(service.spec.task.placement?.constraints ?? []);
  const isExcluded = (home ?? preferred) === undefined && node !== undefined && !allows(node);
  return { owner, node: isExcluded ? undefined : node };
}

/**
 * Whether everything that a Compose service writes to is meant for several writers: its own tasks overlap there, or a
 * service with a route and another one both write to it, as with uploads.
 */
export function writesOnlySharedFiles(view: View, { spec }: Service): boolean {
  const written = declaredSpecData(spec).filter(({ writes }) => writes);
  if (!sharesData(spec) || written.length === 0) return false;
  const servers = Array.from(view.services.all(), (each) => each.spec).filter(
    (each) => !isJob(each),
  );
  return written.every((use) => {
    if (mayOverlap(spec, use, spec.update, policyOf(view, use))) return true;
    const writers = servers.filter((other) =>
      declaredSpecData(other).some((each) => each.writes && isSameData(each, use)),
    );
    return (
      writers.length > 1 &&
      writers.some(({ annotations }) => routedPorts(annotations.labels).length > 0)
    );
  });
}

/** @throws RpcError if the data is out of reach */
export function dataOfRun(view: View, service: Service, writesAnyway: boolean): RunData {
  const { task } = service.spec;
  const { owner, node } = ownerOf(view, service);
  const bindings = bindingsOf(view, owner);
  const busy = bindings.find(({ record }) => record?.value.operation !== undefined);
  if (busy !== undefined)
    throw failedPrecondition(
      `volume ${busy.name} is being moved or restored; try again afterwards`,
    );
  const written = writesAnyway ? [] : writtenData(view, node);
  const taken = knownDataUses(view, owner).filter(
    (use) => use.writes && written.some((other) => isSameData(use, other)),
  );
  const readOnly = taken.flatMap(({ file }) => file?.target ?? []);
  const tracked = [...bindings, ...unrecordedOf(view, owner).filter((each) => each.needsPlainData)];
  const mounts = mountsOf(task).map((mount) => {
    const source = sourceOf(mount, owner);
    const isTaken = taken.some((use) => use.mount === mount);
    if (isTaken) readOnly.push(mount.target);
    const own = { ...mount, source, readonly: mount.readonly || isTaken };
    return isLocalVolume(mount) && !tracked.some(({ name }) => name === source)
      ? untracked(own)
      : own;
  });
  const followsRecord = bindings.some(
    ({ name, record }) =>
      isSticky(record?.value.mode) && volumeRecords.find(view, name).length === 1,
  );
  return { mounts, readOnly, node, needsConstraint: !followsRecord };
}
