/** What the managers know about `skein cluster patch`, which runs on a user's machine. */
import type { Node } from '../../wire/gen/objects.ts';
import { LABELS } from '../labels/table.ts';

/** The default of `--timeout`. */
export const PATCH_TIMEOUT = '10m';

/** The value of the node's label once the command has said that it stops. Until then, the value is a time. */
export const PATCH_STOPPED = 'stopped';

/** Whether a patch has begun the server and not finished it. The command may have stopped. */
export const hasPatchMark = ({ spec }: Node): boolean =>
  LABELS.patching.key in spec.annotations.labels;
