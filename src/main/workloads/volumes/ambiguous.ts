/** Has a plan ask which volume is right if several nodes have files under its name (VOL19). */
import { type Finding, taskCount } from '../../../shared/client/consequences/facts.ts';
import { hasComposeDefaults } from '../../../shared/model/compose-defaults.ts';
import { groupNameOf, nodesOfGroup } from '../../../shared/model/data/data-groups.ts';
import { claimantOfSlot, declaredSpecData } from '../../../shared/model/data/data.ts';
import { originOf } from '../../../shared/model/data/sent-archives.ts';
import { constraintTest } from '../../../shared/model/placement/constraints.ts';
import type { PlannedChange } from '../../../shared/wire/gen/consequences.ts';
import { type Node, Service } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { VolumeMode } from '../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../cluster/store/view.ts';
import { type Unrecorded, unrecordedOf } from './holders.ts';
import type { VolumeInventory } from './inventory.ts';
import { nodesOfMachine } from './machines.ts';
import { serviceMounts } from './mounts.ts';
import { countMachines, nodesText } from './node-data/find-sources.ts';

/** Such a directory has the same files on each node. */
function isSentToReaders(view: View, { name, mount }: Unrecorded): boolean {
  const mounts = originOf(mount) && serviceMounts(view).get(name);
  return mounts?.every((each) => each.mount.readonly) === true;
}

/** The volumes without a record to which the service begins to write. */
function newlyWritten(view: View, spec: ServiceSpec): readonly Unrecorded[] {
  const stored = view.services.byName(spec.annotations.name);
  const before = stored && taskCount(stored.spec) > 0 ? declaredSpecData(stored.spec) : [];
  const service = Service.create({ id: stored?.id ?? spec.annotations.name, spec });
  return unrecordedOf(view, { ...claimantOfSlot(service, 1), service })
    .filter(({ mount, needsPlainData }) => needsPlainData && !mount.readonly)
    .filter(({ name }) => !before.some((use) => use.writes && use.key === name))
    .filter((volume) => !isSentToReaders(view, volume));
}

/** The nodes on which the service may run, and would find files in a plain volume of this name. */
function nodesWithFiles(
  view: View,
  inventory: VolumeInventory,
  spec: ServiceSpec,
  name: string,
): readonly Node[] {
  const holders = inventory.holders(name);
  if (holders.some(({ isLocal }) => !isLocal)) return [];
  const nodes = holders.flatMap(({ nodeId, isEmpty }) =>
    isEmpty ? [] : nodesOfMachine(view, nodeId),
  );
  return groupNameOf(spec) === undefined
    ? nodes.filter(constraintTest(spec.task.placement?.constraints ?? []))
    : nodesOfGroup(spec, nodes);
}

/** A change that is limited to a stack learns only of that stack's volumes. */
export function* ambiguousVolumes(
  view: View,
  inventory: VolumeInventory,
  { specs, stack, deploy }: PlannedChange,
): Iterable<Finding> {
  const asked = new Set<string>();
  for (const spec of specs) {
    if (!hasComposeDefaults(spec.annotations) || taskCount(spec) === 0) continue;
    for (const { name, mount, written } of newlyWritten(view, spec)) {
      if (asked.has(name) || (stack !== '' && !name.startsWith(`${stack}_`))) continue;
      const planned = deploy?.modes.find((each) => [name, mount.source].includes(each.name));
      const mode = planned?.mode ?? written;
      if (mode === VolumeMode.LOOSE || mode === VolumeMode.PER_NODE) continue;
      const nodes = nodesWithFiles(view, inventory, spec, name);
      if (countMachines(nodes) < 2) continue;
      asked.add(name);
      const service = spec.annotations.name;
      const text =
        `volume ${name} has content on ${nodesText(nodes)}, and service ${service} will keep using one of them. ` +
        'Choose it with the placement constraint node.hostname == NODE';
      yield {
        code: 'left-behind',
        severity: 'warning',
        dangerous: true,
        service,
        data: name,
        text,
      };
    }
  }
}
