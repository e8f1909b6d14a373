/** A record's `copyFailure` is either a failed attempt, which is retried, or an obstacle that prevents any attempt. */
import type { VolumeFailure } from '../../../../shared/wire/gen/volume_records.ts';

/** Its count is that of failed attempts. */
export const isCopyObstacle = (failure: VolumeFailure | undefined): boolean => failure?.count === 0;
