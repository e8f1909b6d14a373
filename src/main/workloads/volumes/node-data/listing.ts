/** The data that services keep outside named volumes, for the warnings of commands. */
import { claimantOfSlot, declaredTaskData, isWithin } from '../../../../shared/model/data/data.ts';
import { bindModeOf, protectionText } from '../../../../shared/model/data/node-data.ts';
import {
  type AnonymousVolume,
  type BoundDirectory,
  ServiceData,
} from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { VolumePlace } from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { isSameMachine, nodesOfMachine } from '../machines.ts';
import { bindsOf, hostnameOf, tiesOf } from './binds.ts';
import { keptFilesOf } from './kept-files.ts';
import { anonymousDataOf, bindRecords, staysWithBinds, writtenTargetsOf } from './stored.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { printable } from '../../../../shared/restic/output.ts';
import { fileTiesOf } from './file-copies.ts';
import { lostFilesOf } from './file-moves.ts';
import { reportedDataOf } from '../locate.ts';
import { keepsWrites } from '../../../../shared/model/data/sent-masks.ts';
import { isWatched, keptMountsOf, keptSlotsOf } from './kept-volumes.ts';
import { cleanPath } from '../../../../shared/model/tasks/docker-socket.ts';
import { settingsOf, volumeNamed, volumePolicies } from '../stored.ts';
import { stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';

const keptNamesAt = (view: View, service: Service, target: string): readonly string[] =>
  keptSlotsOf(view, service)
    .flatMap((slot) => keptMountsOf(view, claimantOfSlot(service, slot)))
    .flatMap((mount) => (cleanPath(mount.target) === target ? mount.source : []));

/** Whether the anonymous volumes at this path get backups, or will once they are written. */
function getsBackups(view: View, service: Service, target: string): boolean {
  const names = keptNamesAt(view, service, target);
  if (names.length > 0)
    return names.every((name) => settingsOf(view, volumeNamed(view, name))?.backup !== undefined);
  const { spec } = service;
  const willBeKept =
    spec.mode?.case === 'replicated' &&
    hasComposeDefaults(spec.annotations) &&
    keepsWrites(spec, target);
  const [policy] = volumePolicies.find(view, stackPolicyName(stackOf(service) ?? ''));
  return willBeKept && policy?.value.settings?.backup !== undefined;
}

export function listServiceData(view: View): ServiceData[] {
  return [...view.services.all()].flatMap((service) => {
    if (isRun(service.spec.annotations)) return [];
    const directories = directoriesOf(view, service);
    const targets = anonymousDataOf(view, service);
    const keptFiles = keptFilesOf(view, service);
    const ties = [...fileTiesOf(view, service.spec), ...lostFilesOf(view, service.spec)];
    const stateFiles = ties.map(({ file, copy: { nodeId } }) => ({
      path: printable(file.name),
      hostname: view.nodes.get(nodeId)?.description?.hostname ?? nodeId,
      nodeIds: [nodeId],
      leftOn: '',
    }));
    const { changedFiles = [] } = reportedDataOf(view, claimantOfSlot(service, 1));
    if (directories.length + targets.length + keptFiles.length + changedFiles.length === 0)
      return [];
    const running = (targets.length === 0 ? [] : view.tasks.byService(service.id)).filter(
      ({ state }) => state === TaskState.RUNNING,
    );
    const areWatched = running.every((row) => isWatched(view, row));
    const written = writtenTargetsOf(view, service);
    const anonymousVolumes = targets.map((target): AnonymousVolume => {
      const isKept = areWatched && keepsWrites(service.spec, target);
      const isUnwritten = isKept && !written.includes(target);
      const names = keptNamesAt(view, service, target);
      const isBackedUp = isKept && getsBackups(view, service, target);
      return {
        target,
        names,
        inside: outerMountOf(service, target),
        isKept,
        isUnwritten,
        isBackedUp,
      };
    });
    return {
      service: service.spec.annotations.name,
      stays: staysWithBinds(view, service),
      isChosen: bindModeOf(service.spec) !== undefined,
      directories,
      keptFiles,
      stateFiles,
      changedFiles,
      anonymousVolumes,
      nodeIds: [...new Set(running.map(({ nodeId }) => nodeId))],
    };
  });
}

/** The directories that removed services have left. */
export const listFormerData = (view: View): ServiceData[] =>
  bindRecords.all(view).flatMap(({ value: { service, path, home, isUsed, isPortable } }) => {
    if (!isUsed || isPortable || home === undefined || view.services.byName(service)) return [];
    const nodeIds = nodesOfMachine(view, home.nodeId).map(({ id }) => id);
    const directories = [{ path, hostname: hostnameOf(view, home), nodeIds }];
    return ServiceData.create({ service, stays: true, directories });
  });

/** Those that it writes to, and those of other services that keep it on their node. */
function directoriesOf(view: View, service: Service): readonly BoundDirectory[] {
  const records = bindRecords.find(view, service.spec.annotations.name);
  const directory = (path: string, home: VolumePlace, leftOn?: VolumePlace): BoundDirectory => ({
    path,
    hostname: hostnameOf(view, home),
    nodeIds: nodesOfMachine(view, home.nodeId).map(({ id }) => id),
    leftOn: leftOn === undefined ? '' : hostnameOf(view, leftOn),
  });
  const found = [...new Set(records.map(({ value }) => value.slot))].flatMap((slot) => {
    const claimant = claimantOfSlot(service, slot);
    const ties = tiesOf(view, claimant);
    const own = bindsOf(view, claimant).flatMap(({ own: record, path }) => {
      const { home, isUsed, isPortable, leftOn } = record?.value ?? {};
      if (home === undefined || isPortable === true) return [];
      if (isUsed === true) return [directory(path, home, leftOn)];
      // A reader that was running before its writer was placed elsewhere.
      const apart = ties.find(
        (tie) => isWithin(path, tie.path) && !isSameMachine(view, tie.home.nodeId, home.nodeId),
      );
      return apart === undefined ? [] : [directory(path, home, apart.home)];
    });
    return [...ties.map(({ path, home }) => directory(path, home)), ...own];
  });
  return [...new Map(found.map((each) => [each.path, each])).values()];
}

/** What a backup or copy of this volume lacks, although it appears to be inside; undefined if nothing does. */
export function nestedVolumeCause(
  view: View,
  name: string,
  services: readonly string[],
): string | undefined {
  for (const service of services.flatMap((each) => view.services.byName(each) ?? [])) {
    const target = anonymousDataOf(view, service).find(
      (each) => outerMountOf(service, each) === name && !getsBackups(view, service, each),
    );
    const owner = service.spec.annotations.name;
    if (target !== undefined)
      return `${target}, which service ${owner} keeps in an anonymous volume. ${protectionText(owner, target)}`;
  }
  return undefined;
}

function outerMountOf(service: Service, target: string): string {
  const [outer] = declaredTaskData(claimantOfSlot(service, 1))
    .filter((use) => use.kind !== 'anonymous' && isWithin(target, use.target))
    .toSorted((a, b) => b.target.length - a.target.length);
  return outer?.name ?? '';
}
