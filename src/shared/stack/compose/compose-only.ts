/** The keys that apply only to a service with Compose's defaults, which the plan decides (MNG20, MNG23). */
import { scopedName } from '../../model/stack-names.ts';
import type { ComposeOnly } from '../cluster-file.ts';
import { type Tree, treeAt } from '../source/tree.ts';
import { itemsOf, textOf, wordOf } from './trees.ts';

/** @param services by their names in the cluster */
export function composeOnlyIn(
  services: ReadonlyMap<string, Tree>,
  stack: string,
): Readonly<Record<string, ComposeOnly>> {
  const found = new Map<string, ComposeOnly>();
  for (const [name, service] of services) {
    const links = itemsOf(treeAt(service, ['links'])).map((item) =>
      scopedName(stack, wordOf(item)?.split(':', 1)[0] ?? ''),
    );
    const domainName = textOf(service, 'domainname') || undefined;
    if (links.length > 0 || domainName !== undefined) found.set(name, { links, domainName });
  }
  return Object.fromEntries(found);
}
