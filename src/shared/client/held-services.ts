/** The services of a restored cluster that do not start on new servers yet (BAK140). */
import type { Cluster } from './cluster.ts';
import { ifOffered } from './consequences/check.ts';

export const heldServiceIds = async ({ backups }: Cluster): Promise<readonly string[]> =>
  (await ifOffered(backups.ListStates({})))?.heldServiceIds ?? [];

export const HELD_SERVICES_TEXT =
  'The restored services start on new servers only at "skein backup resume", a deploy or "skein service start".';
