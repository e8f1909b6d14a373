/**
 * Decides whether a deploy changes a service, by comparing two normalised specs (MNG280).
 *
 * Skein derives some labels by itself: from its defaults, from the stack's other services, and from the variables
 * that were set. They can differ although nobody has edited the service, and an update would run a job again and
 * replace the rollback target. So the comparison leaves them out, and the service gets them with its next change.
 * Nothing that a file can say belongs here, because a deploy would then ignore that edit.
 */
import { deepEqual } from '../../../kit/deep-equal.ts';
import {
  GROUP_CONSTRAINTS_LABEL,
  GROUP_LABEL,
  GROUP_RESERVATIONS_LABEL,
  needsOneHost,
} from '../../../model/data/data-groups.ts';
import { DATA_LABEL, FILES_LABEL, sharesData } from '../../../model/data/data-sharing.ts';
import { isTriedOnce, RESTART_DEFAULT_LABEL } from '../../../model/services/default-restart.ts';
import { withServiceLabel } from '../../../model/services/job-runs.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { VARIABLES_LABEL } from '../../variables-label.ts';

function normalised(spec: ServiceSpec, written: ServiceSpec): ServiceSpec {
  const derived = new Map<string, string | undefined>([
    [VARIABLES_LABEL, undefined],
    [FILES_LABEL, undefined],
    [GROUP_RESERVATIONS_LABEL, undefined],
  ]);
  if (isTriedOnce(spec.annotations)) derived.set(RESTART_DEFAULT_LABEL, 'true');
  if (sharesData(spec)) derived.set(DATA_LABEL, undefined);
  // The members of a group that needs one host work only if all have the same group (MNG63).
  if (!needsOneHost(spec))
    derived.set(GROUP_LABEL, undefined).set(GROUP_CONSTRAINTS_LABEL, undefined);
  return derived
    .entries()
    .filter(([key]) => !(key in written.annotations.labels))
    .reduce((result, [key, value]) => withServiceLabel(result, key, value), spec);
}

/** @param written the spec in the file or the release. The labels that it sets are always compared. */
export const isSameService = (a: ServiceSpec, b: ServiceSpec, written: ServiceSpec): boolean =>
  deepEqual(normalised(a, written), normalised(b, written));
