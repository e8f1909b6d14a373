/** What the copies and backups of a volume cost its services and its disk while every host is up. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { sizeText } from '../../../../shared/kit/size-text.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { PAUSE_EXCEEDED } from '../../../../shared/model/data/volume-moves.ts';
import type { CaptureCost } from '../../../../shared/wire/gen/volume_jobs.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import type { Facts } from './facts.ts';
import type { Fix, Verdict } from './finding.ts';
import { referenceOf } from '../../../../shared/model/data/volume-reference.ts';

type PoolFacts = Pick<Facts, 'abilities' | 'volumes'> & {
  readonly hosts: Pick<Facts['hosts'], 'nodes'>;
};

/** Users notice a pause from this length on. It is a finding if the pauses of a minute add up to as much. */
const NOTICED_MS = 1000;

const seconds = (ms: number): string => `${Number((ms / 1000).toFixed(1))}s`;

const costText = (subject: string, { pause, dailyBytes }: CaptureCost): string =>
  `${subject} pause its writers for ${seconds(durationMs(pause))} each` +
  (dailyBytes > 0 ? `, and write ${sizeText(dailyBytes, 'spaced')} a day to its disk` : '');

/** Twice the node's volumes with copies or backups and its standby copies. The pool grows from there by itself. */
function poolSize(volumes: readonly NamedVolume[], nodeId: string, freeBytes: number): string {
  const bytes = volumes.flatMap(({ record, settings, size, nodeIds }) => [
    nodeIds.includes(nodeId) && (settings?.copies ?? settings?.backup) ? (size?.bytes ?? 0) : 0,
    record?.standbys.some(({ place }) => place?.nodeId === nodeId) ? (size?.bytes ?? 0) : 0,
  ]);
  const wanted = Math.ceil((2 * bytes.reduce((a, b) => a + b)) / 2 ** 30);
  // A size that the disk cannot spare would be refused.
  return `${Math.max(1, Math.min(wanted, Math.floor(freeBytes / 2 / 2 ** 30)))}G`;
}

/** Undefined if the volume is in a pool, or its node cannot have one. */
function poolFix({ hosts, abilities, volumes }: PoolFacts, volume: NamedVolume): Fix | undefined {
  const node = hosts.nodes.find(({ id }) => id === volume.record?.home?.nodeId);
  if (volume.isPooled || node === undefined || isEngineNode(node)) return undefined;
  const standbys = hosts.nodes.filter(({ id }) =>
    volume.record?.standbys.some(({ place }) => place?.nodeId === id),
  );
  const creations = [node, ...standbys].flatMap((each) => {
    const { pool, freeBytes } = abilities.find(({ nodeId }) => nodeId === each.id)?.abilities ?? {};
    if (pool !== undefined || isEngineNode(each)) return [];
    const size = poolSize(volumes, each.id, freeBytes || Infinity);
    return skeinCommand(
      'node',
      'pool',
      'create',
      each.description?.hostname ?? each.id,
      '--size',
      size,
    );
  });
  return {
    advice:
      'For a database, move the volume into a pool, where snapshots replace the long pause. ' +
      'It then commits about half as many transactions a second. The pool grows by itself, and its disk needs room ' +
      'for three times the data. The move restarts its tasks',
    commands: [
      ...creations,
      skeinCommand('volume', 'move', '--pool', referenceOf(volume, volumes)),
    ],
  };
}

export function ofCaptures(facts: PoolFacts, volume: NamedVolume): Verdict | undefined {
  const { name, settings, captures, record, backupError } = volume;
  const pool = poolFix(facts, volume);
  const exceeded = Object.entries({ copies: record?.copyFailure?.error, backups: backupError })
    .filter(([, error]) => error?.includes(PAUSE_EXCEEDED))
    .map(([kind]) => kind);
  if (pool !== undefined && exceeded.length > 0) {
    const text = `${exceeded.join(' and ')} of volume ${name} fail, because they need a longer pause than max_pause`;
    return { code: 'long-pause', severity: 'outage', text, ...pool };
  }
  const { count = 0, every, noPause = false, failover } = settings?.copies ?? {};
  const copies = count > 0 && !noPause ? captures?.copies : undefined;
  const backups = settings?.backup?.noPause === false ? captures?.backups : undefined;
  const parts = [
    ...(copies ? [costText(`copies of volume ${name}`, copies)] : []),
    ...(backups ? [costText(copies ? 'backups' : `backups of volume ${name}`, backups)] : []),
  ];
  if (parts.length === 0) return undefined;
  const text = parts.join('; ');
  const pauseMs = durationMs(copies?.pause);
  // Each standby gets a capture of its own.
  const minutes = (count * pauseMs) / NOTICED_MS;
  const isNoticed = Math.max(pauseMs, durationMs(backups?.pause)) >= NOTICED_MS;
  // A snapshot writes no mirror.
  if (volume.isPooled && !isNoticed) return undefined;
  if (pauseMs < NOTICED_MS || durationMs(every) > minutes * 60_000)
    return { code: 'capture-cost', severity: 'note', text, ...(isNoticed && pool) };
  const rarer = Math.ceil(2 * minutes);
  const needsLoss = failover && durationMs(failover.maxLoss) < 2 * rarer * 60_000;
  const forDatabase = `every: ${rarer}m${needsLoss ? `, max_loss: ${2 * rarer}m` : ''}`;
  const noPauseCommand = skeinCommand('volume', 'update', '--no-copy-pause', name);
  const verdict = {
    code: 'long-pause',
    severity: 'outage',
    text: `${text}. That is ${seconds((count * pauseMs * 60_000) / durationMs(every))} in every minute`,
  } as const;
  if (pool !== undefined) {
    const others = `Or copy less often with "${forDatabase}", or, only for plain files, run "${noPauseCommand}"`;
    return { ...verdict, ...pool, advice: `${pool.advice}. ${others}` };
  }
  return {
    ...verdict,
    advice:
      `For a database, copy less often with "${forDatabase}". ` +
      'Only for plain files, such as uploads, turn the pause off',
    commands: [noPauseCommand],
    compose: 'x-skein: { copies: { pause: false } }',
  };
}
