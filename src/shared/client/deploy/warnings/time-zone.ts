/** Names the time zone of schedules, which a container's `TZ` does not change (MNG92). */
import { scheduleOf, zoneOf } from '../../../model/services/schedule.ts';
import { nameOf } from '../draft.ts';
import type { Transition } from '../order.ts';

export function timeZoneNotes(transitions: readonly Transition[]): readonly string[] {
  const names = transitions.flatMap(({ before, after }) => {
    const schedule = scheduleOf(after.spec);
    if (schedule === undefined || zoneOf(schedule) !== undefined) return [];
    return before !== undefined && scheduleOf(before.spec) === schedule ? [] : nameOf(after);
  });
  if (names.length === 0) return [];
  return [
    `the schedule of ${names.join(', ')} is in UTC, whatever TZ is; for another time zone, write "CRON_TZ=Europe/Berlin 0 3 * * *"`,
  ];
}
