/** The last step of a preview's removal (PRV6). */
import { ofStack } from '../../../shared/stack/labels.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { IMAGES, imageUsers } from '../images/stored.ts';
import { releasesOf } from '../releases/stored.ts';
import { serviceMounts } from './mounts.ts';
import type { NodeVolumes } from './node-volumes.ts';
import { volumePolicies, volumeRecords } from './stored.ts';
import { dropPreview } from '../previews/stored.ts';

/**
 * Nodes fetch an image by its digest. So a preview's name for it can go while others use it, if it has another name:
 * a preview of an unchanged service has production's image.
 *
 * @returns the names of the images that stay
 */
function dropImages(tx: Transaction, stack: string): ReadonlySet<string> {
  const isOwn = ({ name }: { readonly name: string }): boolean => name.startsWith(`${stack}/`);
  const users = imageUsers(tx);
  const kept = new Set<string>();
  for (const { id, value } of IMAGES.all(tx).filter((each) => isOwn(each.value))) {
    const isOnlyName = IMAGES.find(tx, value.digest).every((each) => isOwn(each.value));
    if (users.has(value.digest) && isOnlyName) kept.add(value.name);
    else IMAGES.remove(tx, id);
  }
  return kept;
}

/** A deploy sets a volume's mode before it creates the service, and may fail between the two. */
function dropUnusedPolicies(tx: Transaction, nodes: NodeVolumes, stack: string): void {
  const mounts = [...serviceMounts(tx).values()].flat();
  const records = volumeRecords.all(tx).map(({ value }) => value);
  const used = new Set([
    ...mounts.flatMap(({ name, mount }) => [name, mount.source]),
    ...records.flatMap(({ name, source }) => [name, source]),
  ]);
  for (const { id, value } of volumePolicies.all(tx)) {
    const { name } = value;
    if (name.startsWith(`${stack}_`) && !used.has(name) && nodes.named(name).size === 0)
      volumePolicies.remove(tx, id);
  }
}

/**
 * Removes the images and the record in one write, so that a running deploy cannot add an image between them. The
 * record stays while the stack has objects, which would otherwise belong to an ordinary stack.
 */
export function finishRemoval(
  tx: Transaction,
  nodes: NodeVolumes,
  stack: string,
): { readonly notes: readonly string[]; readonly left: readonly string[] } {
  const left = (['services', 'networks', 'secrets', 'configs'] as const).flatMap((kind) =>
    ofStack(stack, [...tx[kind].all()]).length > 0 ? `its ${kind}` : [],
  );
  if (releasesOf(tx, stack).length > 0) left.push('its releases');
  if (left.length > 0) return { notes: [], left };
  const kept = [...dropImages(tx, stack)];
  dropUnusedPolicies(tx, nodes, stack);
  dropPreview(tx, stack);
  return { notes: kept.map((name) => `images named ${name} stay: other stacks use them`), left };
}
