/** How a node recognises the tasks of previews. */
import type { Task } from '../../wire/gen/objects.ts';
import { LABELS } from '../labels/table.ts';

export const isPreviewTask = ({ annotations }: Task): boolean =>
  LABELS.preview.key in annotations.labels;
