/** A volume does not move away from a directory or a state file that its tasks stay with (BIND6, BIND15). */
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import type { View } from '../../../cluster/store/view.ts';
import { volumeLackedBy } from '../holders.ts';
import { isSameMachine } from '../machines.ts';
import { slotsMovingWith, type Volume } from './groups.ts';
import { hostnameOf, tiesOf } from '../node-data/binds.ts';
import { fileTiesOf, waysToUntie } from '../node-data/file-copies.ts';
import { isMovable } from '../node-data/file-moves.ts';
import { printable } from '../../../../shared/restic/output.ts';

const tiesOfVolumes = (view: View, volumes: readonly Volume[]) =>
  slotsMovingWith(view, volumes).flatMap(({ service, slot }) =>
    tiesOf(view, claimantOfSlot(service, slot)).map((tie) => ({ ...tie, service })),
  );

const areOn = (view: View, volumes: readonly Volume[], nodeId: string): boolean =>
  volumes.every(({ value }) => isSameMachine(view, nodeId, value.home?.nodeId ?? ''));

function whyTiedByFile(
  view: View,
  volumes: readonly Volume[],
  isMove: boolean,
): string | undefined {
  for (const { service } of slotsMovingWith(view, volumes)) {
    const tie = fileTiesOf(view, service.spec).find(
      (each) =>
        areOn(view, volumes, each.copy.nodeId) && !(isMove && isMovable(view, service.spec, each)),
    );
    if (tie !== undefined)
      return `service ${service.spec.annotations.name} also uses the changed file ${printable(tie.file.name)}, which does not move. ${waysToUntie(view, tie)}`;
  }
  return undefined;
}

/**
 * Why these volumes cannot leave their host; undefined if nothing keeps them there.
 * @param isMove unlike a failover, a move can copy files from that host
 */
export function whyTiedDown(
  view: View,
  volumes: readonly Volume[],
  isMove = false,
): string | undefined {
  const tie = tiesOfVolumes(view, volumes).find(({ home }) => areOn(view, volumes, home.nodeId));
  if (tie === undefined) return whyTiedByFile(view, volumes, isMove);
  return (
    `service ${tie.service.spec.annotations.name} also uses the bind mount ${tie.path} on node ` +
    `${hostnameOf(view, tie.home)}, which does not move. Copy that directory to another node first, ` +
    `and run "skein volume adopt ${tie.path} NODE"`
  );
}

/** Why these volumes' tasks could not run on this node; undefined if no data that cannot move is elsewhere. */
export function whyTiedElsewhere(
  view: View,
  volumes: readonly Volume[],
  nodeId: string,
): string | undefined {
  const tie = tiesOfVolumes(view, volumes).find(
    ({ home }) => !isSameMachine(view, home.nodeId, nodeId),
  );
  if (tie !== undefined)
    return `lacks directory ${tie.path}, which is on node ${hostnameOf(view, tie.home)}`;
  const [lacked] = slotsMovingWith(view, volumes).flatMap(
    ({ service, slot }) => volumeLackedBy(view, claimantOfSlot(service, slot), nodeId) ?? [],
  );
  return lacked && `lacks volume ${lacked.name}, which does not move`;
}
