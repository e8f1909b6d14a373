/** Volumes as table rows and as JSON. */
import { hasDrills, tookText } from '../../../shared/model/backups/drills.ts';
import { durationMs } from '../../../shared/model/time.ts';
import { hostAgeMs } from '../../../shared/model/host-time.ts';
import {
  completeCopiesOf,
  newestCopyOf,
  operationText,
  replacementAfter,
} from '../../../shared/model/data/volume-moves.ts';
import {
  directoryVolumeName,
  mirrorDirectory,
  modeName,
} from '../../../shared/model/data/volumes.ts';
import {
  type RestoreProof,
  AutomaticFailover,
  type SetAsideData,
  SetAsideDataReason,
  VolumeOperationKind,
  VolumeSettings,
} from '../../../shared/wire/gen/volume_records.ts';
import { NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import type { CaptureCost } from '../../../shared/wire/gen/volume_jobs.ts';
import { type Json, messageJson, timeText, wordFor } from '../../../shared/spec/message-json.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import type { Column } from '../present/table.ts';
import { agoText } from '../present/age.ts';
import {
  checkText,
  failedChecksOf,
  isFailoverReady,
} from '../../../shared/model/data/volume-failover.ts';
import { ANONYMOUS } from '../../../shared/model/data/node-data.ts';
import { volumeTitle } from '../../../shared/model/data/volume-titles.ts';
import { positionOfCopy } from '../../../shared/model/data/data-order.ts';
import { type HostTime, plainTime } from '../../../shared/wire/runtime.ts';

/** A volume, or with `kept` one of its directories on other nodes. */
export type VolumeRow = NamedVolume & {
  readonly kept?: {
    readonly state: string;
    readonly at: HostTime | undefined;
    readonly reason: string;
  };
};

const OPERATIONS = {
  [VolumeOperationKind.MOVE]: 'moving',
  [VolumeOperationKind.FAILOVER]: 'failing-over',
  [VolumeOperationKind.RESTORE]: 'restoring',
} as const;

export function stateText({ status, record, kept }: VolumeRow): string {
  const operation = record?.operation;
  const isActive = operation !== undefined && operation.error === '';
  if (kept !== undefined || !isActive) return kept?.state ?? wordFor(NamedVolumeStatus, status);
  return operation.isRevert ? 'reverting' : OPERATIONS[operation.kind];
}

export const reasonText = ({ reason }: SetAsideData): string => wordFor(SetAsideDataReason, reason);

const ago = (at: HostTime | undefined): string => agoText(hostAgeMs(at, Date.now()));

function failoverState({
  record,
  settings,
}: Pick<NamedVolume, 'record' | 'settings'>): 'manual' | 'ready' | 'unready' {
  if (settings?.copies?.failover === undefined) return 'manual';
  return record !== undefined && isFailoverReady(record) ? 'ready' : 'unready';
}

function copyText({ record, settings, kept }: VolumeRow): string {
  if (kept !== undefined) return kept.at === undefined ? '' : ago(kept.at);
  const copy = record && newestCopyOf(record);
  if (copy === undefined && settings?.copies === undefined) return '';
  const age = copy === undefined ? 'none' : ago(copy.capturedAt);
  const failover = failoverState({ record, settings });
  const replaced = record && copy && replacementAfter(record, positionOfCopy(copy));
  const notes = [
    ...(replaced === undefined ? [] : [`before the ${replaced.verb}`]),
    ...(failover === 'manual' ? [] : [`failover ${failover}`]),
    ...(record && failedChecksOf(record, Date.now()).length > 0 ? ['standby unusable'] : []),
    ...(copy?.verified === false ? ['not verified'] : []),
    ...(record?.copyFailure === undefined ? [] : ['failing']),
  ];
  return notes.length === 0 ? age : `${age} (${notes.join(', ')})`;
}

function backupText({ backupAt, backupError, settings }: VolumeRow): string {
  if (backupAt === undefined && settings?.backup === undefined) return '';
  const age = backupAt === undefined ? 'none' : ago(backupAt);
  return backupError === '' ? age : `${age} (failing)`;
}

/** The local mirror and standby copies of a volume, and its data that was set aside, under their names on their nodes. */
export function keptRows({ id, name, record, captures }: NamedVolume): readonly VolumeRow[] {
  if (record === undefined) return [];
  const copies = completeCopiesOf(record).map((copy) => ({
    ...copy,
    at: copy.capturedAt,
    state: 'standby',
    reason: '',
  }));
  const aside = record.setAside.map((data) => ({
    ...data,
    state: data.pending ? 'to-set-aside' : 'set-aside',
    reason: reasonText(data),
  }));
  const mirror = {
    place: record.home,
    directory: mirrorDirectory(id),
    bytes: captures?.mirrorBytes ?? 0,
    at: undefined,
    state: 'mirror',
    reason: '',
  };
  return [...(mirror.bytes > 0 ? [mirror] : []), ...copies, ...aside].map(
    ({ place, directory, bytes, at, state, reason }) => ({
      ...NamedVolume.create({
        name: directoryVolumeName(name, directory),
        hostname: place?.hostname ?? '',
        nodeIds: [place?.nodeId ?? ''],
        size: bytes === 0 ? undefined : { bytes },
      }),
      kept: { state, at, reason },
    }),
  );
}

/** The volumes of the same name on other nodes. */
export const separateRows = ({ name, split }: NamedVolume): readonly VolumeRow[] =>
  (split?.volumes ?? []).map(({ nodeId, ...rest }) => ({
    ...NamedVolume.create({ ...rest, name, nodeIds: [nodeId] }),
    kept: { state: 'separate', at: undefined, reason: '' },
  }));

export const VOLUME_COLUMNS: readonly Column<VolumeRow>[] = [
  { title: 'name', cell: ({ name }) => name, shown: volumeTitle },
  { title: 'node', cell: ({ hostname }) => hostname },
  { title: 'mode', cell: ({ mode }) => modeName(mode) },
  { title: 'size', cell: ({ size }) => (size === undefined ? '' : sizeText(size.bytes)) },
  { title: 'used by', cell: usersText, wraps: 'in column' },
  { title: 'copy', cell: copyText },
  { title: 'backup', cell: backupText },
  { title: 'state', cell: stateText },
];

function drillText(volume: VolumeRow): string {
  if (!hasDrills(volume)) return '';
  const { restoreProof: proof, drillError } = volume;
  const text = proof === undefined ? 'none' : `${ago(proof.at)}, took ${tookText(proof)}`;
  return drillError === '' ? text : `${text} (failing)`;
}

/** The last restore that a drill has proven. */
export const DRILL_COLUMN: Column<VolumeRow> = { title: 'drill', cell: drillText };

export const POOL_COLUMN: Column<VolumeRow> = {
  title: 'pool',
  cell: ({ isPooled }) => (isPooled ? 'yes' : ''),
};

/** With `--all`: why data was set aside. */
export const REASON_COLUMN: Column<VolumeRow> = {
  title: 'reason',
  cell: ({ kept }) => kept?.reason ?? '',
};

const timeJson = (at: HostTime | undefined): Json =>
  at === undefined ? null : timeText(plainTime(at));

export const proofJson = ({ at, took, backupId, target, node }: RestoreProof): Json => ({
  at: timeJson(at),
  seconds: durationMs(took) / 1000,
  backup: backupId,
  target,
  node,
});

const costJson = (cost: CaptureCost | undefined): Json =>
  cost === undefined
    ? null
    : { pauseSeconds: durationMs(cost.pause) / 1000, writtenBytesPerDay: cost.dailyBytes };

function protectionJson({
  id,
  captures,
  name,
  record,
  settings,
  progress,
}: NamedVolume): Readonly<Record<string, Json>> {
  return {
    settings: settings === undefined ? null : messageJson(VolumeSettings, settings),
    operation: record === undefined ? '' : operationText(record, progress),
    lastOperationError: record?.outcome?.error ?? '',
    copiedAt: timeJson(record && newestCopyOf(record)?.capturedAt),
    copyError: record?.copyFailure?.error ?? '',
    standbyErrors: record === undefined ? [] : failedChecksOf(record, Date.now()).map(checkText),
    copyCost: costJson(settings?.copies && captures?.copies),
    backupCost: costJson(captures?.backups),
    mirror: captures?.mirrorBytes
      ? { name: directoryVolumeName(name, mirrorDirectory(id)), sizeBytes: captures.mirrorBytes }
      : null,
    failover: failoverState({ record, settings }),
    failoverError: record?.failoverObstacle?.error ?? '',
    failedOver:
      record?.failedOver === undefined ? null : messageJson(AutomaticFailover, record.failedOver),
    copies: (record?.standbys ?? []).map(({ place, directory, capturedAt, bytes, verified }) => ({
      node: place?.hostname ?? '',
      capturedAt: timeJson(capturedAt),
      verified: verified && directory !== '',
      sizeBytes: bytes,
    })),
    setAside: (record?.setAside ?? []).map(({ place, directory, reason, at, bytes, pending }) => ({
      name: directoryVolumeName(name, directory),
      node: place?.hostname ?? '',
      reason: wordFor(SetAsideDataReason, reason),
      at: timeJson(at),
      sizeBytes: bytes,
      pending,
    })),
  };
}

export function volumeJson(volume: VolumeRow): Json {
  const { id, name, hostname, record, mode, writtenMode, size, usedBy } = volume;
  return {
    id,
    name,
    node: hostname,
    nodeId: record?.home?.nodeId ?? '',
    mode: modeName(mode),
    writtenMode: modeName(writtenMode),
    state: stateText(volume),
    ...(volume.kept && { reason: volume.kept.reason }),
    sizeBytes: size?.bytes ?? null,
    usedBy,
    inPool: volume.isPooled,
    epoch: record?.epoch ?? 0,
    since: record?.since === undefined ? null : timeText(record.since),
    formerNodes: record?.formerHomes.map((place) => place.hostname) ?? [],
    leftBehind: record?.leftBehind ?? false,
    separate: (volume.split?.volumes ?? []).map((each) => ({
      node: each.hostname,
      sizeBytes: each.size?.bytes ?? null,
      usedBy: each.usedBy,
    })),
    backedUpAt: timeJson(volume.backupAt),
    backupError: volume.backupError,
    provenRestore: volume.restoreProof === undefined ? null : proofJson(volume.restoreProof),
    drillError: volume.drillError,
    warnings: volume.protectionWarnings,
    ...protectionJson(volume),
  };
}

/** The name of an unused anonymous volume does not say whose data it has. */
function usersText({ name, usedBy, record }: NamedVolume): string {
  const former = usedBy.length === 0 && ANONYMOUS.test(name) ? record?.users[0] : undefined;
  return former === undefined ? usedBy.join(', ') : `(was ${former.service})`;
}
