/** How many bytes of sent files the managers can hold (RLS100). */
import { SENT_LABEL } from '../../../shared/client/deploy/versions.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { SecretSpec } from '../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';

/** A manager holds each byte once, and up to three times while it receives a snapshot. */
const MEMORY_SHARE = 1 / 10;

/** Of the budget. It comes on top, so that previews do not make the releases of other stacks expire sooner (PRV25). */
const PREVIEWS_SHARE = 1 / 10;

/** Docker Engines report only the host's memory. */
const memoryOf = ({ description }: Node): number =>
  Number(description?.engine?.labels[LABELS.memoryLimit.key]) ||
  description?.resources?.memoryBytes ||
  Number.MAX_SAFE_INTEGER;

/** For all previews together, or for all other stacks. */
export function sentBudgetBytes(view: View, ofPreviews: boolean): number {
  const managers = [...view.nodes.all()].filter(({ role }) => role === NodeRole.MANAGER);
  const bytes = Math.min(Number.MAX_SAFE_INTEGER, ...managers.map(memoryOf)) * MEMORY_SHARE;
  return Math.floor(ofPreviews ? bytes * PREVIEWS_SHARE : bytes);
}

export const isSent = ({ annotations }: Pick<SecretSpec, 'annotations'>): boolean =>
  SENT_LABEL in annotations.labels;
