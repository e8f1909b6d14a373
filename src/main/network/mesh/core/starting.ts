/** Which tasks are reachable before they are healthy (NAM12, VIP15). Pure. */
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';

export const servesWhileStarting = (row: TaskRow): boolean =>
  row.state === TaskState.STARTING &&
  row.desiredState === TaskState.RUNNING &&
  hasComposeDefaults(row.shared().serviceAnnotations);
