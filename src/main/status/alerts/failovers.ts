/** What the listed automatic failovers mean for visitors. */
import { failedOverText } from '../../../shared/model/data/volume-failover.ts';
import { hostDate } from '../../../shared/model/host-time.ts';
import { problemKey } from '../../../shared/model/monitoring/problems.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Problem } from '../../../shared/wire/gen/problems.ts';
import type { VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../cluster/store/view.ts';
import { isVolumeLost } from '../../workloads/volumes/moves/wishes.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { addressesOf, type Site, sitesOf } from '../problems/outages/sites.ts';
import type { Failover } from './core/outage.ts';

const usersOf = ({ users }: VolumeRecord): string[] => users.map(({ service }) => service);
const namesOf = ({ needed }: Site): string[] => needed.map(({ spec }) => spec.annotations.name);

export function failoversOf(view: View, problems: readonly Problem[]): Failover[] {
  const listed = problems.filter(({ code }) => code === 'failed-over');
  if (listed.length === 0) return [];
  const sites = sitesOf(view);
  const waiting = new Set(
    volumeRecords
      .all(view)
      .flatMap(({ value }) => (isVolumeLost(view, value) ? usersOf(value) : [])),
  );
  return listed.flatMap(({ key, objectId, stack, name, title, reason }) => {
    const record = volumeRecords.get(view, objectId)?.value;
    const done = record?.failedOver;
    if (record === undefined || done === undefined) return [];
    const own = sites.filter((site) =>
      usersOf(record).some((user) => namesOf(site).includes(user)),
    );
    return {
      key,
      stack,
      volume: name,
      title: title || name,
      from: done.from?.hostname ?? '',
      to: done.to?.hostname ?? '',
      fromKey: problemKey('node-down', 'node', done.from?.nodeId ?? ''),
      atMs: millisOf(done.at),
      dataMs: hostDate(done.dataAt).getTime(),
      note: reason.replace(failedOverText(done), '').replace(/^\. /, ''),
      outageKeys: own.map(({ outageKey }) => outageKey),
      addresses: own.flatMap(({ service }) => addressesOf(service)),
      freed: own.flatMap(namesOf).filter((service) => !waiting.has(service)),
    };
  });
}
