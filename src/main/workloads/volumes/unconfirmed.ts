/** After `cluster restore`, no task starts on a volume until its place is certain (VAPI19, VAPI20, VAPI32 to VAPI34). */
import type { Env } from '../../../shared/kit/env.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { RUNTIME_DEFAULT } from '../../../shared/model/nodes/plugins.ts';
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { decided } from '../../../shared/model/data/unknown-copies.ts';
import { isAbsentAtHome } from '../../../shared/model/data/volume-place.ts';
import { isSticky } from '../../../shared/model/data/volumes.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeRole, TaskState } from '../../../shared/wire/gen/types.ts';
import {
  type UnconfirmedPlace,
  VolumeOperationStep,
  type VolumePlace,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import type { ReportedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { declineBackups } from './backups/unknown.ts';
import { isSameMachine } from './machines.ts';
import { isGone } from './markers.ts';
import { placedTasks } from './mounts.ts';
import { callOff, volumeOf } from './moves/begin.ts';
import { isVolumeLost } from './moves/wishes.ts';
import { shutDown, usersOf } from './operations.ts';
import { placeOf, volumeRecords } from './stored.ts';
import { restoreAdvice } from '../../../shared/model/data/restore-advice.ts';
import { factOf, FACTS } from '../../../shared/model/nodes/facts.ts';
import { knownVolumes } from './known-volumes.ts';

const { NEW, MISSING } = VolumeRecordState;

/** Only a node that uses Docker has named volumes. */
const usesDocker = (node: Node): boolean =>
  (factOf(node, FACTS.runtime) ?? RUNTIME_DEFAULT) === RUNTIME_DEFAULT;

/** A drained worker may have been made active since the backup. A drained manager is one that runs no tasks. */
function mayHaveData(node: Node, { home, standbys }: VolumeRecord): boolean {
  if (isGone(node) || !usesDocker(node)) return false;
  const isDedicated =
    node.role === NodeRole.MANAGER && node.spec.availability === NodeSpecAvailability.DRAIN;
  const places = [home, ...standbys.map(({ place }) => place)];
  return !isDedicated || places.some((place) => place?.nodeId === node.id);
}

/** For each record of a cluster that is being restored, before its new manager is added. */
export function markUnconfirmed(tx: Transaction, env: Env, id: string): void {
  const { operation } = volumeOf(tx, id).value;
  // It may have ended since the backup, and would then commit older data.
  if (operation !== undefined && operation.step !== VolumeOperationStep.SWAPPING)
    callOff(tx, env, operation.id, 'the cluster was restored');
  const record = volumeOf(tx, id).value;
  const home = tx.nodes.get(record.home?.nodeId ?? '');
  if (home !== undefined && !usesDocker(home)) return;
  const awaited = [...tx.nodes.all()].filter((node) => mayHaveData(node, record)).map(placeOf);
  const unconfirmed = { since: timestampOf(env.nowMs()), awaited, holders: [] };
  volumeRecords.update(tx, id, {
    ...settled(tx, record, unconfirmed),
    copyRun: undefined,
    trial: undefined,
    lease: undefined,
  });
  // A node would start these as soon as it connects. Those that run already are left running.
  const tasks = placedTasks(tx, usersOf(record), record.name);
  shutDown(
    tx,
    tasks.filter(({ state }) => state < TaskState.RUNNING),
  );
}

/** The host of an old manager can only return as a new node, which is recognized by its name. */
function standsFor(view: View, node: Node, place: VolumePlace, { since }: UnconfirmedPlace) {
  const isNew = millisOf(node.meta.createdAt) >= millisOf(since);
  return (
    isSameMachine(view, node.id, place.nodeId) ||
    (isNew && placeOf(node).hostname === place.hostname)
  );
}

/** The record, without `unconfirmed` if the reports so far make its place certain. */
function settled(view: View, record: VolumeRecord, unconfirmed: UnconfirmedPlace): VolumeRecord {
  const { home, mode, state } = record;
  const { awaited, holders } = unconfirmed;
  const [holder] = holders;
  if (awaited.length > 0) return { ...record, unconfirmed };
  // Markers have chosen the home, and tasks wait for it.
  if (isSticky(mode) || (holder === undefined && state === NEW))
    return { ...record, unconfirmed: undefined };
  // A loose volume has no marker, and its task would start anywhere.
  if (holder === undefined) return { ...record, unconfirmed, state: MISSING };
  const node = view.nodes.get(holder.nodeId);
  const isOnlyAtHome =
    holders.length === 1 && home && node && standsFor(view, node, home, unconfirmed);
  if (!isOnlyAtHome) return { ...record, unconfirmed };
  const found = state === MISSING ? VolumeRecordState.BOUND : state;
  return { ...record, unconfirmed: undefined, home: holder, state: found };
}

/** Notes a node's report in an unconfirmed record. Its markers must have been applied. */
export function noteReport(
  tx: Transaction,
  id: string,
  nodeId: string,
  volumes: ReadonlyMap<string, ReportedVolume>,
): void {
  const record = volumeRecords.get(tx, id)?.value;
  const known = record?.unconfirmed;
  const node = tx.nodes.get(nodeId);
  if (record === undefined || known === undefined || node === undefined) return;
  const volume = volumes.get(record.name);
  const isNamesake = volumeRecords
    .find(tx, record.name)
    .some((other) => other.id !== id && isSameMachine(tx, nodeId, other.value.home?.nodeId ?? ''));
  const isHolder = volume?.isLocal === true && !isNamesake;
  const isHere = (place: VolumePlace): boolean => isSameMachine(tx, nodeId, place.nodeId);
  const others = known.holders.filter((place) => !isHere(place));
  const withNode = known.holders.some(isHere) ? known.holders : [...others, placeOf(node)];
  const next = settled(tx, record, {
    ...known,
    awaited: known.awaited.filter((place) => !standsFor(tx, node, place, known)),
    holders: isHolder ? withNode : others,
  });
  if (!deepEqual(next, record)) volumeRecords.update(tx, id, next);
}

/** The user accepts the data on the home as the volume's. */
export function confirmPlace(tx: Transaction, id: string): void {
  const record = volumeOf(tx, id).value;
  const { name, home, mode, unconfirmed } = record;
  const restore = (): string => restoreAdvice(record, knownVolumes(tx)).text;
  if (
    unconfirmed !== undefined &&
    home !== undefined &&
    !isSticky(mode) &&
    isVolumeLost(tx, record)
  ) {
    throw failedPrecondition(
      `cannot confirm volume ${name}: its data on node ${home.hostname} is missing or unreachable, so its task ` +
        `would start without it. Run ${restore()}, "skein volume adopt ${name} NODE" or "skein volume reset ${name}"`,
    );
  }
  if (isAbsentAtHome(record) && !isVolumeLost(tx, record)) {
    throw failedPrecondition(
      `cannot confirm volume ${name}: node ${home?.hostname ?? ''} does not have it. Start the nodes that ` +
        `have not reported, or run ${restore()}`,
    );
  }
  const next = {
    ...record,
    unconfirmed: undefined,
    superseded: undefined,
    leftBehind: false,
    refilledAt: undefined,
    failedOver: undefined,
    setAside: decided(record.setAside),
  };
  declineBackups(tx, name);
  if (!deepEqual(next, record)) volumeRecords.update(tx, id, next);
}
