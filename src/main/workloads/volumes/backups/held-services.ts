/**
 * The original of a restored cluster may still run, so the restored services start on new nodes only when a user asks
 * for that (BAK140). A node of the backup belongs to one cluster at a time, and needs no such care.
 */
import { withDependencies } from '../../../../shared/model/depends-on.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { type BackupHold, HeldService } from '../../../../shared/wire/gen/backups.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { holds } from './hold.ts';

/** What `cluster restore` stores about the backup's state. */
export const heldServicesOf = (view: View): Pick<BackupHold, 'services' | 'nodeIds'> => ({
  services: Array.from(view.services.all(), ({ id }) => HeldService.create({ id })),
  nodeIds: Array.from(view.nodes.all(), ({ id }) => id),
});

type Held = HeldService & Pick<BackupHold, 'nodeIds'>;

/** By edition of the table of secrets. Every slot asks, and there are seldom any. */
const known = new WeakMap<object, ReadonlyMap<string, Held>>();

const allHeld = (view: View): ReadonlyMap<string, Held> =>
  known.getOrInsertComputed(view.secrets.edition, () => {
    const all = holds
      .all(view)
      .flatMap(({ services, nodeIds }) => services.map((each) => ({ ...each, nodeIds })));
    return new Map(all.map((held) => [held.id, held]));
  });

/** Whether some tasks of the service may have to wait. */
export const hasHold = (view: View, serviceId: string): boolean => allHeld(view).has(serviceId);

/** Whether the service has a hold that does not apply on this node. */
export const isSurvivorOf = (view: View, serviceId: string, nodeId: string): boolean =>
  allHeld(view).get(serviceId)?.nodeIds.includes(nodeId) === true;

/** Whether this spec version is from before a deploy that has changed the service. */
export const isRestoredVersion = (view: View, serviceId: string, version: number): boolean =>
  version <= (allHeld(view).get(serviceId)?.specVersion ?? -Infinity);

/** Whether the service's current spec must not start on a new node. */
export function isSpecHeld(view: View, { id, specVersion }: Service): boolean {
  const held = allHeld(view).get(id);
  return held !== undefined && (!held.isReplaced || held.specVersion === (specVersion?.index ?? 0));
}

export const heldServiceIds = (view: View): string[] =>
  [...allHeld(view).keys()].filter((id) => {
    const service = view.services.get(id);
    return service !== undefined && isSpecHeld(view, service);
  });

/** @param change returns undefined to end a service's hold */
function changeHolds(
  tx: Transaction,
  services: readonly Service[],
  change: (service: Service) => HeldService | undefined,
): void {
  const byId = new Map(services.map((service) => [service.id, service]));
  for (const { id, ...hold } of holds.entries(tx)) {
    if (!hold.services.some((each) => byId.has(each.id))) continue;
    const left = hold.services.flatMap((each) => {
      const service = byId.get(each.id);
      return service === undefined ? each : (change(service) ?? []);
    });
    holds.write(tx, id, { ...hold, services: left }, id);
  }
}

/** For `cluster restore`, whose own hold replaces those that came with the backup. */
export const releaseAll = (tx: Transaction): void =>
  changeHolds(tx, [...tx.services.all()], () => undefined);

/** Ends the hold of a service and of its dependencies. Returns whether any of them was held. */
export function releaseService(tx: Transaction, service: Service): boolean {
  if (allHeld(tx).size === 0) return false;
  const services = [...withDependencies([service], [...tx.services.all()])];
  const wasHeld = services.some((each) => isSpecHeld(tx, each));
  changeHolds(tx, services, () => undefined);
  return wasHeld;
}

/**
 * Ends the holds of a stack whose deploy begins.
 * @param changed the names of the services that it changes or removes, whose restored specs stay held
 */
export function releaseStack(tx: Transaction, stack: string, changed: readonly string[]): void {
  if (allHeld(tx).size === 0) return;
  const services = [...tx.services.all()].filter((service) => stackOf(service) === stack);
  changeHolds(tx, services, (service) =>
    changed.includes(service.spec.annotations.name) && isSpecHeld(tx, service)
      ? { id: service.id, isReplaced: true, specVersion: service.specVersion?.index ?? 0 }
      : undefined,
  );
}
