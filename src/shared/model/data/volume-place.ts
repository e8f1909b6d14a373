/** Why a volume's home may not have the data that its tasks should use, and what a user can do about it. */
import {
  VolumeMode,
  type VolumePlace,
  type VolumeRecord,
  VolumeRecordState,
  type VolumeSettings,
} from '../../wire/gen/volume_records.ts';
import { millisOf } from '../time.ts';
import { type KnownVolume, type RestoreAdvice, restoreAdvice } from './restore-advice.ts';

const NAMES_SHOWN = 5;

function nodesText(places: readonly VolumePlace[]): string {
  const names = places.map(({ hostname }) => hostname).toSorted();
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '';
  return `${names.length === 1 ? 'node' : 'nodes'} ${names.slice(0, NAMES_SHOWN).join(', ')}${more}`;
}

export type PlaceDoubt = {
  readonly cause: string;
  /** What the command does, such as "To use the data on node a". */
  readonly purpose: string;
  /** Its words after `skein`. */
  readonly command: readonly string[];
};

export const doubtText = ({ cause, purpose, command }: PlaceDoubt): string =>
  `${cause}. ${purpose}: skein ${command.join(' ')}`;

/** Whether the sent files replace this volume when its home is lost. A copy, a backup or another node may have more. */
export const canBeRefilled = (
  record: VolumeRecord,
  settings: VolumeSettings | undefined,
): boolean =>
  record.hasOnlySentFiles &&
  record.mode === VolumeMode.FOLLOW &&
  settings?.backup === undefined &&
  (record.unconfirmed?.holders ?? record.standbys).length === 0;

/** What the tasks do after `volume reset`. */
export const afterReset = ({ receivesFiles, users }: VolumeRecord): string =>
  receivesFiles && users.length > 0
    ? 'start with only the files that deploys send'
    : 'start with an empty volume';

/** Whether the home of an unconfirmed volume has reported, and does not have it. */
export function isAbsentAtHome({ home, state, unconfirmed }: VolumeRecord): boolean {
  if (home === undefined || unconfirmed === undefined || state !== VolumeRecordState.BOUND)
    return false;
  return [...unconfirmed.awaited, ...unconfirmed.holders].every(
    ({ nodeId, hostname }) => nodeId !== home.nodeId && hostname !== home.hostname,
  );
}

/** Is called only if a restore is advised. */
type ListVolumes = () => readonly KnownVolume[];

/** `--lost` would leave the stack's intact volumes as they are. */
function lostAdvice(record: VolumeRecord, volumes: ListVolumes): RestoreAdvice {
  const advice = restoreAdvice(record, volumes());
  if (advice.effect !== '') return advice;
  return {
    command: ['backup', 'restore', '--lost'],
    effect: '',
    text: '"skein backup restore --lost"',
  };
}

/** Undefined for a volume whose place is certain. `isLost`: its home is down or removed, or lacks the data. */
export function unconfirmedDoubt(
  record: VolumeRecord,
  isLost: boolean,
  volumes: ListVolumes,
): PlaceDoubt | undefined {
  const { name, home, unconfirmed } = record;
  if (unconfirmed === undefined) return undefined;
  const { awaited, holders } = unconfirmed;
  const found = holders.length === 0 ? 'no node has its data' : `it is on ${nodesText(holders)}`;
  const cause =
    awaited.length === 0
      ? `the cluster was restored, and ${found}`
      : `the cluster was restored, and ${nodesText(awaited)} may have newer data and ` +
        `${awaited.length === 1 ? 'has' : 'have'} not reported`;
  if (awaited.length === 0 && holders.length > 0) {
    const purpose = 'To choose the node that has the newest data';
    return { cause, purpose, command: ['volume', 'adopt', name, 'NODE'] };
  }
  if (isLost && home !== undefined) {
    const { command, effect } = lostAdvice(record, volumes);
    const purpose =
      `If the data on node ${home.hostname} is lost, ${afterReset(record)} by running ` +
      `"skein volume reset ${name}", or restore it${effect}`;
    return { cause, purpose, command };
  }
  if (isAbsentAtHome(record)) {
    const purpose =
      `Node ${home?.hostname ?? ''} does not have it, so start the others. If they are lost, run ` +
      `${restoreAdvice(record, volumes()).text}. To see their state`;
    return { cause, purpose, command: ['node', 'ls'] };
  }
  if (home !== undefined && awaited.some(({ nodeId }) => nodeId === home.nodeId)) {
    const purpose = `Start node ${home.hostname}, or if it is lost, run "skein backup restore --lost". To see its state`;
    return { cause, purpose, command: ['node', 'ls'] };
  }
  const now = home === undefined ? 'start without it' : `use the data on node ${home.hostname} now`;
  const purpose = `Wait for that, or to ${now}`;
  return { cause, purpose, command: ['volume', 'confirm', name] };
}

/** Undefined unless tasks have run on two nodes, each with other data. */
export function divergedDoubt(record: VolumeRecord, volumes: ListVolumes): PlaceDoubt | undefined {
  const { name, home, leftBehind, superseded, formerHomes } = record;
  const here = home?.hostname ?? '';
  const former = formerHomes[0]?.hostname;
  const purpose = `To keep the data on node ${here}`;
  const command = ['volume', 'confirm', name];
  if (leftBehind && former !== undefined) {
    const cause =
      `its task started on node ${here} without the data, which is on node ${former} (mode loose). ` +
      `Return to that with "skein volume adopt ${name} ${former}", or if it is lost, run ${lostAdvice(record, volumes).text}`;
    return { cause, purpose, command };
  }
  if (record.refilledAt !== undefined && former !== undefined) {
    const cause =
      'its node was lost, so it was filled with the sent files again. It had nothing else when it was last checked. ' +
      `If a container wrote to it later and node ${former} is back, "skein volume adopt ${name} ${former}" returns to that data`;
    return { cause, purpose: 'This is listed for a day. To dismiss it', command };
  }
  if (superseded === undefined) return undefined;
  if (superseded.nodeId === home?.nodeId) {
    const cause =
      `its tasks on node ${here} were stopped, because another node had newer data. That data has since moved to node ${here}. ` +
      'What they wrote to the older data is not in the volume; "skein volume ls --all" lists what was set aside';
    return { cause, purpose: 'To keep the current data', command };
  }
  const cause =
    `node ${here} has newer data than node ${superseded.hostname}, so the tasks there were stopped. ` +
    `What they wrote to the older data stays there; "skein volume adopt ${name} ${superseded.hostname}" returns to it`;
  return { cause, purpose, command };
}

/**
 * Why the data on the home must not become the volume's newest backup, if it must not.
 * A volume that an older version has backed up since it was left behind continues to be.
 */
export function whyNotBackedUp(record: VolumeRecord, lastBackupMs: number): string | undefined {
  const { name, unconfirmed, leftBehind, since } = record;
  const fix = `See "skein volume ls", or accept this data with "skein volume confirm ${name}"`;
  if (unconfirmed !== undefined) return `another node may have newer data. ${fix}`;
  return leftBehind && lastBackupMs <= millisOf(since)
    ? `its task started there without the volume's data. ${fix}`
    : undefined;
}
