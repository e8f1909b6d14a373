/** The moves to standbys that the leader would accept before a node is drained for a reboot (PAT3). */
import { ANONYMOUS } from '../../../../shared/model/data/node-data.ts';
import { standbysOf } from '../../../../shared/model/data/volume-moves.ts';
import { stopGraceOf } from '../../../../shared/model/services/service-defaults.ts';
import { isLive } from '../../../../shared/model/states.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import type { StandbyMove } from '../../../../shared/wire/gen/consequences.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { VolumeOperationKind } from '../../../../shared/wire/gen/volume_records.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { whyNotMoveNow } from '../../../workloads/volumes/moves/begin.ts';
import { groupOf, slotsMovingWith, type Volume } from '../../../workloads/volumes/moves/groups.ts';
import { hasNodeAddress } from '../../../workloads/volumes/node-data/kept-addresses.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { routeOf, volumesOn } from '../volume-moves/choose.ts';
import { NO_PIN } from '../volumes/pin.ts';
import { withSources } from '../volumes/source-pin.ts';
import type { DryRun } from './placer.ts';

/** A slot without volumes stands for all tasks of a service that needs one host with the others. */
export const tasksMovingWith = (view: View, volumes: readonly Volume[]): readonly TaskRow[] =>
  slotsMovingWith(view, volumes)
    .flatMap(({ service: { id }, slot, volumes: own }) =>
      own.length === 0 ? view.tasks.byService(id) : view.tasks.bySlot(id, slot),
    )
    .filter(isLive);

/** Where the volumes would go, of these nodes or of all. */
export const routeAmong = (run: DryRun, volumes: readonly Volume[], candidates?: readonly Node[]) =>
  routeOf(run, volumes, {
    kind: VolumeOperationKind.MOVE,
    source: undefined,
    target: undefined,
    ...(candidates && { candidates }),
  });

function canMove(run: DryRun, group: readonly Volume[], target: Node): boolean {
  const { view, paths } = run;
  // An anonymous volume without copies goes with the others.
  const isCopied = group
    .filter(({ value }) => value.standbys.length > 0 || !ANONYMOUS.test(value.name))
    .every(({ value }) => standbysOf(value).includes(target.id));
  if (!isCopied || whyNotMoveNow(view, group) !== undefined) return false;
  const route = routeAmong(run, group, [target]);
  const there = { ...NO_PIN, homes: [target.id] };
  return (
    (!('problem' in route) || route.isBrief) &&
    tasksMovingWith(view, group).every((row) => withSources(view, paths, row, there).problem === '')
  );
}

export function standbyMoves(
  run: DryRun,
  nodeId: string,
  keepAddresses: boolean,
): readonly StandbyMove[] {
  const { view } = run;
  const moves: StandbyMove[] = [];
  const seen = new Set<string>();
  for (const volume of volumesOn(view, volumeRecords.all(view), nodeId)) {
    for (const target of standbysOf(volume.value).flatMap((id) => view.nodes.get(id) ?? [])) {
      if (seen.has(`${volume.id} ${target.id}`)) continue;
      const group = volumesOn(view, groupOf(view, volume, nodesOfMachine(view, target.id)), nodeId);
      for (const { id } of group) seen.add(`${id} ${target.id}`);
      const [slowest] = slotsMovingWith(view, group)
        .map(({ service: { spec } }) => ({
          name: spec.annotations.name,
          grace: stopGraceOf(spec.task),
        }))
        .toSorted((a, b) => durationMs(b.grace) - durationMs(a.grace));
      const isKept =
        keepAddresses && tasksMovingWith(view, group).some((row) => hasNodeAddress(view, row));
      if (slowest === undefined || isKept || !canMove(run, group, target)) continue;
      moves.push({
        volumeIds: group.map(({ id }) => id),
        nodeId: target.id,
        stopGracePeriod: slowest.grace,
        slowestService: slowest.name,
      });
    }
  }
  return moves;
}
