/** A volume does not move away from a directory that its tasks stay with (BIND6). */
import { claimantOfSlot } from '../../../shared/model/data.ts';
import type { View } from '../../store/view.ts';
import { isSameMachine } from '../machines.ts';
import { slotsMovingWith, type Volume } from './groups.ts';
import { hostnameOf, tiesOf } from '../node-data/binds.ts';

const tiesOfVolumes = (view: View, volumes: readonly Volume[]) =>
  slotsMovingWith(view, volumes).flatMap(({ service, slot }) =>
    tiesOf(view, claimantOfSlot(service, slot)).map((tie) => ({ ...tie, service })),
  );

/** Why these volumes cannot leave their host; undefined if no directory keeps them there. */
export function whyTiedDown(view: View, volumes: readonly Volume[]): string | undefined {
  const tie = tiesOfVolumes(view, volumes).find(({ home }) =>
    volumes.every(({ value }) => isSameMachine(view, home.nodeId, value.home?.nodeId ?? '')),
  );
  return (
    tie &&
    `service ${tie.service.spec.annotations.name} also uses the bind mount ${tie.path} on node ` +
      `${hostnameOf(view, tie.home)}, which does not move. Copy that directory to another node first, ` +
      `and run "skein volume adopt ${tie.path} NODE"`
  );
}

/** Why these volumes' tasks could not run on this node; undefined if no directory is elsewhere. */
export function whyTiedElsewhere(
  view: View,
  volumes: readonly Volume[],
  nodeId: string,
): string | undefined {
  const tie = tiesOfVolumes(view, volumes).find(
    ({ home }) => !isSameMachine(view, home.nodeId, nodeId),
  );
  return tie && `lacks directory ${tie.path}, which is on node ${hostnameOf(view, tie.home)}`;
}
