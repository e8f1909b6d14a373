/** What the managers know about `skein cluster patch`, which runs on a user's machine. */
import type { Node } from '../../wire/gen/objects.ts';
import { LABELS } from '../labels/table.ts';

/** The default of `--timeout`. */
export const PATCH_TIMEOUT = '10m';

/** Whether a patch has begun the server and not finished it. The command may have stopped. */
export const hasPatchMark = ({ spec }: Node): boolean =>
  LABELS.patching.key in spec.annotations.labels;
