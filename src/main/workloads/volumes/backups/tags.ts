/** The tags that describe a restore point on its snapshots, so that it is found without the cluster (BAK30). */
import {
  EMPTY_VOLUME_HOST,
  NODE_TAG,
  PAUSE_TAG,
  volumeOfRepository,
} from '../../../../shared/model/backups/backups.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { Snapshot } from '../../../../shared/restic/repository.ts';
import type { BackupPoint, VolumeBackup } from '../../../../shared/wire/gen/backups.ts';
import type { AnonymousMount } from '../../../../shared/wire/gen/volume_records.ts';
import { ANONYMOUS } from '../../../../shared/model/data/node-data.ts';

/** The encoding leaves no comma, at which restic would split the tag. */
function mountTag({ volume, service, slot, target, isDeclared }: AnonymousMount): string {
  const fields = { volume, service, slot: String(slot), target, declared: String(isDeclared) };
  return `anonymous=${new URLSearchParams(fields).toString()}`;
}

function parseMount(text: string): AnonymousMount | undefined {
  const fields = Object.fromEntries(new URLSearchParams(text));
  const { volume = '', service = '', slot = '', target = '', declared } = fields;
  const isValid =
    declared !== undefined &&
    ANONYMOUS.test(volume) &&
    /^[\w.-]+$/.test(service) &&
    /^[1-9]\d{0,8}$/.test(slot) &&
    /^\/\P{Cc}+$/u.test(target);
  return isValid
    ? { volume, service, slot: Number(slot), target, isDeclared: declared === 'true' }
    : undefined;
}

export function pointTags(point: BackupPoint): readonly string[] {
  const values = {
    // Restic splits a tag at commas.
    stack: point.stack.replaceAll(/[,\p{Cc}]/gu, '_'),
    release: point.release,
    'unfinished-release': point.unfinishedRelease,
    earliest: point.earliest && new Date(millisOf(point.earliest)).toISOString(),
    latest: point.latest && new Date(millisOf(point.latest)).toISOString(),
    live: point.isLive,
    deployer: point.isOfDeployer,
  };
  return [
    ...Object.entries(values).flatMap(([key, value]) => (value ? `${key}=${value}` : [])),
    ...point.parts.map(({ name, recordId }) => `part=${name}-${recordId}`),
    ...point.anonymousMounts.map(mountTag),
  ];
}

export function backupOf(
  { id, timeMs, tags, host }: Snapshot,
  known: Pick<VolumeBackup, 'target' | 'recordId' | 'name' | 'isIncomplete'>,
): VolumeBackup {
  const all = (prefix: string): readonly string[] =>
    tags.filter((tag) => tag.startsWith(prefix)).map((tag) => printable(tag.slice(prefix.length)));
  const text = (prefix: string): string => all(prefix)[0] ?? '';
  const number = (prefix: string): number => Number(/^\d{1,9}$/.exec(text(prefix))?.[0] ?? 0);
  const time = (prefix: string) => {
    const ms = Date.parse(text(prefix));
    return Number.isNaN(ms) ? undefined : timestampOf(ms);
  };
  const point = {
    stack: text('stack='),
    release: number('release='),
    unfinishedRelease: number('unfinished-release='),
    parts: all('part=').flatMap((part) => volumeOfRepository(part) ?? []),
    anonymousMounts: all('anonymous=').flatMap((mount) => parseMount(mount) ?? []),
    earliest: time('earliest='),
    latest: time('latest='),
    isLive: text('live=') !== '',
    isOfDeployer: text('deployer=') !== '',
  };
  return {
    ...known,
    isOfOtherCluster: false,
    isUnknown: false,
    id,
    createdAt: timestampOf(timeMs),
    node: text(NODE_TAG),
    pauseId: text(PAUSE_TAG),
    isEmpty: host === EMPTY_VOLUME_HOST,
    point: point.parts.length === 0 ? undefined : point,
  };
}
