/** Compares the copies that nodes really hold with the cluster's records (VMOV55 to VMOV58). */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import {
  type DatedData,
  newestFirst,
  positionOfStamp,
} from '../../../../shared/model/data/data-order.ts';
import {
  isKnownCopy,
  startedOn,
  unknownCopiesOf,
} from '../../../../shared/model/data/unknown-copies.ts';
import type { HeldCopy } from '../../../../shared/wire/gen/volume_jobs.ts';
import {
  type CopyHistory,
  SetAsideData,
  SetAsideDataReason,
  type VolumePlace,
  VolumeRecordState,
  type VolumeStandby,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Write } from '../../../cluster/store/controller.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import { isGone } from '../../../workloads/volumes/markers.ts';
import { callOff, cancelCopies, volumeOf } from '../../../workloads/volumes/moves/begin.ts';
import {
  historyOf,
  ofRemovedNodes,
  storeHistory,
  withStarted,
} from '../../../workloads/volumes/moves/copy-history.ts';
import type { Volume } from '../../../workloads/volumes/moves/groups.ts';
import { emptied } from '../../../workloads/volumes/moves/transitions.ts';
import {
  copyHistories,
  placeOf,
  volumeDiscards,
  volumeRecords,
} from '../../../workloads/volumes/stored.ts';
import { type Action, type Context, NOTHING } from './context.ts';

/** Of one volume. Further ones stay untouched, and are set aside once a user has decided about these. */
const UNKNOWN_COPIES_MAX = 32;

type Held = HeldCopy & { readonly place: VolumePlace };

const setAsideOf = ({ place, directory, capturedAt: at, bytes, stamp }: Held): SetAsideData =>
  SetAsideData.create({
    place,
    directory,
    at,
    bytes,
    epoch: stamp?.epoch ?? 0,
    position: { ...positionOfStamp(stamp), isOfLostHistory: true },
    reason: SetAsideDataReason.UNKNOWN_COPY,
  });

/** Takes the directory from whatever would have overwritten or promoted it. */
function setAside(tx: Transaction, { env }: Context, volume: Volume, copy: Held): void {
  const { directory } = copy;
  const { operation } = volume.value;
  if (
    operation !== undefined &&
    [operation.directory, operation.sourceDirectory].includes(directory)
  )
    callOff(
      tx,
      env,
      operation.id,
      `node ${copy.place.hostname} has a copy that the cluster has no record of`,
    );
  cancelCopies(tx, [volume]);
  const record = volumeOf(tx, volume.id).value;
  const standbys = record.standbys.map((each) => ({
    ...(each.directory === directory ? emptied(each) : each),
    ...(each.spareDirectory === directory && { spareDirectory: '', previous: undefined }),
  }));
  const others = record.setAside.filter((each) => each.directory !== directory);
  volumeRecords.update(tx, volume.id, {
    ...record,
    standbys,
    setAside: [...others, setAsideOf(copy)],
  });
}

/** The record that gets the unknown copies. A record without data may be removed at any time. */
function ownerOf({ view }: Context, name: string, copies: readonly Held[]): Volume | undefined {
  const volumes = volumeRecords
    .find(view, name)
    .filter(({ value }) => value.state !== VolumeRecordState.NEW);
  const hasStandby = ({ value }: Volume): boolean =>
    value.standbys.some((each) => copies.some(({ place }) => place.nodeId === each.place?.nodeId));
  return volumes.find(hasStandby) ?? volumes[0];
}

/** The history with the numbers that nodes have reported, and with the unknown copies that no record can take. */
function nextHistory(
  { view, reports }: Context,
  history: CopyHistory,
  copies: readonly Held[],
  orphans: readonly Held[],
): CopyHistory {
  const unreported = history.orphans.filter(({ place }) => {
    const node = view.nodes.get(place?.nodeId ?? '');
    return node !== undefined && reports.copiesOf(node.id) === undefined;
  });
  let next: CopyHistory = {
    ...history,
    orphans: [...unreported, ...orphans.map(setAsideOf)].slice(0, UNKNOWN_COPIES_MAX),
  };
  for (const { nodeId, number } of copies.flatMap(({ stamp }) => stamp ?? [])) {
    const started = startedOn(next, nodeId);
    if (number > started.settled && orphans.every(({ stamp }) => stamp?.nodeId !== nodeId))
      next = withStarted(next, { ...started, settled: number });
  }
  return next;
}

function accountFor(context: Context, name: string, copies: readonly Held[]): Write | undefined {
  const { view, env } = context;
  const history = historyOf(view, name);
  const unknown = copies.filter(({ stamp }) => !isKnownCopy(history, stamp));
  const owner = ownerOf(context, name, unknown);
  // Each unknown copy can add to both lists.
  const listed = owner && [...unknownCopiesOf(owner.value), ...ofRemovedNodes(view, history)];
  if (listed && unknown.length > 0 && listed.length + unknown.length > UNKNOWN_COPIES_MAX)
    return undefined;
  const next = nextHistory(context, history, copies, owner ? [] : unknown);
  if (!deepEqual(next, history)) {
    return (tx) => {
      storeHistory(tx, next, env.newId);
      if (owner) for (const copy of unknown) setAside(tx, context, volumeOf(tx, owner.id), copy);
      for (const { id, value } of volumeDiscards.find(tx, name))
        if (unknown.some(({ directory }) => directory === value.directory))
          volumeDiscards.remove(tx, id);
    };
  }
  const [stored] = copyHistories.find(view, name);
  const uses = [
    copies,
    next.orphans,
    volumeRecords.find(view, name),
    volumeDiscards.find(view, name),
  ];
  if (stored === undefined || uses.some((each) => each.length > 0)) return undefined;
  return (tx) => copyHistories.remove(tx, stored.id);
}

/** The next write that the nodes' reports call for. */
export function accountForCopies(context: Context): Write | undefined {
  const { view, reports } = context;
  const held = [...view.nodes.all()].flatMap((node) =>
    (reports.copiesOf(node.id) ?? [])
      // A node answers for its own copies, and for those that its host got before it joined again.
      .filter(
        ({ stamp }) => stamp && (stamp.nodeId === node.id || isGone(view.nodes.get(stamp.nodeId))),
      )
      .map((copy) => ({ ...copy, place: placeOf(node) })),
  );
  const byName = Map.groupBy(held, ({ name }) => name);
  for (const { value } of copyHistories.all(view)) byName.getOrInsert(value.name, []);
  for (const [name, copies] of byName) {
    const write = accountFor(context, name, copies);
    if (write !== undefined) return write;
  }
  return undefined;
}

const datedHeld = ({ stamp, capturedAt }: HeldCopy): DatedData => ({
  position: positionOfStamp(stamp),
  at: capturedAt,
});

/** A standby that has gone back to a snapshot holds older copies than the record says. */
function asHeld({ view, reports }: Context, name: string, standby: VolumeStandby): VolumeStandby {
  const directories = [standby.directory, standby.spareDirectory];
  const held = (reports.copiesOf(standby.place?.nodeId ?? '') ?? []).filter(
    (copy) => copy.name === name && directories.includes(copy.directory),
  );
  const found = held.find(({ directory }) => directory === standby.directory);
  if (found === undefined || deepEqual(found.capturedAt, standby.capturedAt)) return standby;
  if (!held.every(({ stamp }) => isKnownCopy(historyOf(view, name), stamp))) return standby;
  const [newest] = held
    .filter(({ capturedAt }) => capturedAt !== undefined)
    .toSorted((a, b) => newestFirst(datedHeld(a), datedHeld(b)));
  const { directory = '', capturedAt, bytes = 0, verified = false, stamp } = newest ?? {};
  return {
    ...standby,
    directory,
    spareDirectory: directories.find((each) => each !== directory) ?? '',
    capturedAt,
    bytes,
    verified,
    epoch: stamp?.epoch ?? 0,
    position: newest && positionOfStamp(stamp),
    previous: undefined,
    // The next copy is due.
    triedAt: undefined,
  };
}

/** Corrects the record of the volume's standbys, unless a copy or an operation relies on it. */
export function correctStandbys(context: Context, { id, value: record }: Volume): Action {
  if (record.copyRun !== undefined || record.operation !== undefined) return NOTHING;
  const standbys = record.standbys.map((each) => asHeld(context, record.name, each));
  if (deepEqual(standbys, record.standbys)) return NOTHING;
  return { write: (tx) => volumeRecords.update(tx, id, { ...record, standbys }) };
}
