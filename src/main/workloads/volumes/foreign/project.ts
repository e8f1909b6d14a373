/** Answers which containers the Compose project with a stack's name has. */
import type { ComposeProject } from '../../../../shared/wire/gen/consequences.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { VolumeInventory } from '../inventory.ts';
import { placedContainers } from './writers.ts';

export function composeProject(
  view: View,
  inventory: VolumeInventory,
  stack: string,
): ComposeProject {
  const own = placedContainers(view, inventory).filter(
    ({ project, compose }) => compose !== undefined && project === stack,
  );
  // Nodes that share a Docker Engine report the same containers.
  const byId = new Map(own.map((each) => [each.compose?.id, each]));
  const containers = Array.from(byId.values(), ({ node, hostname, ...container }) => ({
    nodeId: node.id,
    hostname,
    container,
  }));
  return { containers };
}
