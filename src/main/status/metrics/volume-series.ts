/** How old the newest backup, standby copy and proven restore of each volume are, and what its captures cost. */
import { durationMs } from '../../../shared/model/time.ts';
import { hostDate } from '../../../shared/model/host-time.ts';
import { newestCopyOf } from '../../../shared/model/data/volume-moves.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { stackOfUsers } from '../problems/data/volumes.ts';
import type { View } from '../../cluster/store/view.ts';
import { backupStateOf, drillHealthOf } from '../../workloads/volumes/backup-state.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import type { Samples } from './families.ts';
import { nodeNames } from './node-names.ts';
import type { HostTime } from '../../../shared/wire/runtime.ts';

const secondsOf = (time: HostTime | undefined): number | undefined =>
  time && hostDate(time).getTime() / 1000;

/** An empty `stack` selects all volumes. */
export function addVolumes(
  samples: Samples,
  view: View,
  stack: string,
  listed: readonly NamedVolume[],
): void {
  const byId = new Map(listed.map((volume) => [volume.id, volume]));
  const nameOf = nodeNames(view);
  const seen = new Set<string>();
  for (const { id, value: record } of volumeRecords.all(view)) {
    const own = stackOfUsers(view, record) ?? '';
    if (record.home === undefined || (stack !== '' && own !== stack)) continue;
    const labels = [record.name, own, nameOf(record.home.nodeId)] as const;
    // Records may share a name, and Prometheus rejects a series that occurs twice.
    if (seen.has(labels.join('\n'))) continue;
    seen.add(labels.join('\n'));
    const [backup, copy] = [backupStateOf(view, id)?.lastAt, newestCopyOf(record)?.capturedAt];
    samples.add('skein_volume_backup_timestamp_seconds', secondsOf(backup), ...labels);
    samples.add('skein_volume_copy_timestamp_seconds', secondsOf(copy), ...labels);
    const { captures, settings } = byId.get(id) ?? {};
    samples.add('skein_volume_mirror_bytes', captures?.mirrorBytes, ...labels);
    const costs = { copy: settings?.copies && captures?.copies, backup: captures?.backups };
    for (const [kind, cost] of Object.entries(costs)) {
      if (cost === undefined) continue;
      const seconds = durationMs(cost.pause) / 1000;
      samples.add('skein_volume_capture_pause_seconds', seconds, ...labels, kind);
      samples.add('skein_volume_capture_daily_bytes', cost.dailyBytes, ...labels, kind);
    }
    const { proof } = drillHealthOf(view, { id, value: record });
    samples.add('skein_volume_drill_timestamp_seconds', secondsOf(proof?.at), ...labels);
    samples.add(
      'skein_volume_drill_duration_seconds',
      proof && durationMs(proof.took) / 1000,
      ...labels,
    );
  }
}
