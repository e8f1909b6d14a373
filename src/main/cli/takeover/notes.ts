/** What changes for the services of a cluster when its managers change kind. */
import { claimantOfSlot, declaredTaskData } from '../../../shared/model/data/data.ts';
import { concurrencyOf, replicasShare } from '../../../shared/model/data/data-sharing.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { FEATURE_NAMES, FEATURES } from '../../../shared/model/features.ts';
import { isLocalVolume, isSticky, MODE_LABEL } from '../../../shared/model/data/volumes.ts';
import type { AlertStatus } from '../../../shared/wire/gen/alerts.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { VolumeMode } from '../../../shared/wire/gen/volume_records.ts';
import type { RecordKind } from '../../cluster/store/record-kind.ts';
import { volumePolicies, volumeRecords } from '../../workloads/volumes/stored.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { nameOf } from './journey.ts';
import { someOf } from './tasks.ts';

async function listRecords<T>(control: Control, kind: RecordKind<T>): Promise<readonly T[]> {
  // A filter by kind is an error until the first record of that kind has been written.
  return kind.among((await control.ListResources({})).resources);
}

const sorted = (names: readonly string[]): readonly string[] => [...new Set(names)].toSorted();

/** The named volumes of the service that get a record, and have no mode in its spec. */
function trackedVolumes(service: Service): readonly string[] {
  const { spec } = service;
  if (spec.mode?.case !== 'replicated') return [];
  return declaredTaskData(claimantOfSlot(service, 1)).flatMap((use) => {
    const { mount, scope, name, writes } = use;
    if (
      !writes ||
      !mount ||
      !isLocalVolume(mount) ||
      mount.volumeOptions?.labels[MODE_LABEL] !== undefined
    )
      return [];
    if (scope === 'slot') return mount.source;
    return scope === 'service' && (concurrencyOf(spec) <= 1 || replicasShare(spec, use))
      ? name
      : [];
  });
}

/** After a takeover: the volumes whose tasks may start elsewhere without their data. */
export async function looseVolumeNotes(control: Control): Promise<readonly string[]> {
  const { services } = await control.ListServices({});
  const records = await listRecords(control, volumeRecords);
  const policies = await listRecords(control, volumePolicies);
  const decided = new Set([
    ...records.filter(({ mode }) => isSticky(mode)).flatMap(({ name, source }) => [name, source]),
    ...policies.filter(({ mode }) => mode !== VolumeMode.UNSET).map(({ name }) => name),
  ]);
  const names = sorted(services.flatMap(trackedVolumes)).filter((name) => !decided.has(name));
  if (names.length === 0) return [];
  return [
    `These volumes are in mode loose: ${someOf(names)}. As under Docker, their tasks may start on ` +
      'another node without the data. To keep a task with its data, run:',
    '    skein volume update --mode follow NAME',
  ];
}

/** Before the way back: the features in use that Docker's managers do not implement. */
export async function lostFeatureNotes(
  control: Control,
  alerts: readonly AlertStatus[] = [],
): Promise<readonly string[]> {
  const { services } = await control.ListServices({});
  const { nodes } = await control.ListNodes({});
  const bound = (await listRecords(control, volumeRecords))
    .filter(({ mode }) => isSticky(mode))
    .flatMap(({ users }) => users.map(({ service }) => service));
  const lines = FEATURE_NAMES.flatMap((feature) => {
    const { title, without, inService } = FEATURES[feature];
    const users = services
      .filter(
        ({ spec }) =>
          (inService?.(spec) ?? []).length > 0 ||
          (feature === 'volumes' && bound.includes(spec.annotations.name)),
      )
      .map(({ spec }) => spec.annotations.name);
    return users.length === 0 ? [] : [`${title}, used by ${someOf(sorted(users))}: ${without}`];
  });
  if (alerts.length > 0) {
    const { title, without } = FEATURES.alerts;
    lines.push(`${title} (${someOf(alerts.map(({ alert }) => alert.name))}): ${without}`);
  }
  const workers = nodes.filter((node) => !isEngineNode(node) && node.managerStatus === undefined);
  if (workers.length > 0) {
    lines.push(
      `the routing mesh of Skein's workers (${someOf(sorted(workers.map(nameOf)))}): each serves only the ports of its own tasks`,
    );
  }
  if (lines.length === 0) return [];
  return [
    'Warning: these features stop working under Docker:',
    ...lines.map((line) => `  - ${line}`),
  ];
}
