/**
 * Refuses a stack that misses a Compose project's data because of capitals in its name (FOR7). Compose lowercases a
 * project's name and Skein keeps a stack's, so `name: MyShop` gives `myshop_db` there and `MyShop_db` here.
 */
import {
  type Facts,
  type Finding,
  homeOf,
  newAmong,
  versionOf,
} from '../../../../shared/client/consequences/facts.ts';
import { isOfSameProject } from '../../../../shared/stack/foreign-data.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { VolumeInventory } from '../inventory.ts';
import { placeOf } from '../stored.ts';
import { placedContainers } from './writers.ts';

type OwnVolume = { readonly service: string; readonly name: string; readonly exists: boolean };

/** The volumes that are named after the stack, and that the change adds to the service. */
function addedVolumes(inventory: VolumeInventory, facts: Facts, spec: ServiceSpec): OwnVolume[] {
  const after = versionOf(spec);
  const stored = facts.services.find((each) => each.spec.annotations.name === after.name);
  return newAmong(after.uses, stored && versionOf(stored.spec).uses)
    .filter(({ kind, key }) => kind === 'volume' && key.startsWith(`${stackOf(after)}_`))
    .map((use) => ({
      service: after.name,
      name: use.key,
      exists: inventory.holders(use.key).length > 0 || homeOf(facts, after, use) !== undefined,
    }));
}

const refusal = (service: string, data: string, text: string): Finding => ({
  code: 'left-behind',
  severity: 'refusal',
  dangerous: false,
  service,
  data,
  text,
});

export function letterCaseRefusals(
  view: View,
  inventory: VolumeInventory,
  facts: Facts,
  { specs }: PlannedChange,
): readonly Finding[] {
  return [...Map.groupBy(specs, (spec) => stackOf({ spec }) ?? '')].flatMap(([stack, own]) => {
    const lower = stack.toLowerCase();
    const [first] = own;
    if (lower === stack || first === undefined) return [];
    const isNew = !facts.services.some((each) => stackOf(each) === stack);
    const volumes = own.flatMap((spec) => addedVolumes(inventory, facts, spec));
    // A stack that was removed and comes back has newer data than the project.
    const isFirst = isNew && !volumes.some(({ exists }) => exists);
    const rename = `Compose lowercases a project's name, so name the stack ${lower}`;
    const container = placedContainers(view, inventory).find((each) =>
      isOfSameProject(each, first.annotations),
    );
    if (isFirst && container !== undefined) {
      const text = `cannot create stack ${stack}: node ${container.hostname} has the Docker Compose project ${lower}. ${rename}`;
      return refusal(first.annotations.name, '', text);
    }
    const missing = new Map(volumes.filter(({ exists }) => !exists).map((v) => [v.name, v]));
    return [...missing.values()].flatMap(({ service, name }) => {
      const namesake = lower + name.slice(stack.length);
      const holder = inventory.holders(namesake).find(({ isEmpty }) => !isEmpty);
      const node = holder && view.nodes.get(holder.nodeId);
      if (node === undefined) return [];
      const text =
        `cannot start service ${service} on the empty volume ${name}: node ${placeOf(node).hostname} has data in volume ${namesake}. ` +
        `${isFirst ? rename : `To use it, give the volume "name: ${namesake}"`}. ` +
        `To start empty, give the ${isFirst ? 'stack' : 'volume'} a different name`;
      return refusal(service, name, text);
    });
  });
}
