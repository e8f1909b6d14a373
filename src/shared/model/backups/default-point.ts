/** The restore point that a stack returns to unless a user names one (BAK50). */
import { isOfOtherCluster, type RestorePoint } from './restore-points.ts';

export const hasVolume = ({ backups }: RestorePoint, name: string): boolean =>
  backups.some((each) => each.name === name);

/**
 * This cluster's newest complete point with all these volumes, preferably one in which no volume has lost its data.
 * @param points the oldest first
 */
export function defaultPoint(
  points: readonly RestorePoint[],
  names: readonly string[],
): RestorePoint | undefined {
  const whole = points.filter(
    (point) =>
      point.isComplete && !isOfOtherCluster(point) && names.every((name) => hasVolume(point, name)),
  );
  const filled = new Set(
    whole.flatMap(({ backups }) => backups.flatMap(({ name, isEmpty }) => (isEmpty ? [] : name))),
  );
  const isIntact = ({ backups }: RestorePoint): boolean =>
    backups.every(({ name, isEmpty }) => !isEmpty || !filled.has(name));
  return whole.findLast(isIntact) ?? whole.at(-1);
}
