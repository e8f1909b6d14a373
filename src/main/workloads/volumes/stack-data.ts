/** Which volumes and records are a stack's own, also after its services are gone (VAPI72, VAPI73). */
import { declaringStackOf, stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { declarationOf } from './declarations.ts';
import { serviceMounts } from './mounts.ts';
import { bindRecords } from './node-data/stored.ts';
import type { NodeVolumes } from './node-volumes.ts';
import { volumeRecords } from './stored.ts';

/** Gives the service's bind records to its stack. Call it before the service is removed. */
export function noteRemoval(tx: Transaction, service: Service): void {
  const stack = stackOf(service);
  if (stack === undefined) return;
  for (const { id, value } of bindRecords.find(tx, service.spec.annotations.name))
    bindRecords.update(tx, id, { ...value, stack });
}

/**
 * The volumes that the stack declares, or that a record or a node's label gives to it. Names decide nothing:
 * `shop_old_data` may be of stack `shop` or of `shop_old`.
 */
export function volumeNamesOf(view: View, nodes: NodeVolumes, stack: string): Set<string> {
  const mounts = [...serviceMounts(view).values()].flat();
  return new Set([
    ...mounts.flatMap(({ name, mount }) => (declaringStackOf(mount) === stack ? name : [])),
    ...volumeRecords.all(view).flatMap(({ value }) => (value.stack === stack ? value.name : [])),
    ...nodes.namesOfStack(stack),
  ]);
}

/** Why one of those volumes is not the stack's to delete. */
export function whyKept(
  view: View,
  nodes: NodeVolumes,
  stack: string,
  name: string,
): string | undefined {
  const records = volumeRecords.find(view, name).map(({ value }) => value);
  const mounts = serviceMounts(view).get(name) ?? [];
  const other = mounts.find(({ service }) => stackOf(service) !== stack);
  if (other !== undefined) return `service ${other.service.spec.annotations.name} uses it`;
  if (declarationOf(view, stack, name, mounts).isExternal) return 'it is external';
  const reported = [...nodes.named(name).values()];
  if (reported.some(({ isLocal }) => !isLocal)) return 'it has a driver or driver options';
  // An older record names no stack (OWN3).
  const owners =
    records.length > 0
      ? records.map(
          (record) => record.stack || nodes.volumeOn(record.home?.nodeId ?? '', name)?.stack,
        )
      : reported.map((volume) => volume.stack);
  return owners.every((owner) => owner === stack) ? undefined : 'the stack did not create it';
}
