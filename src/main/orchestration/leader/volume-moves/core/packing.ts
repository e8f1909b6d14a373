/** Whether several moves fit on the disks of their possible targets (VMOV70). */

/** One possible target of a move. The amounts are bytes. */
export type Option = {
  readonly disk: string;
  /** What is free there before any of the moves. */
  readonly room: number;
  /** What must be free when the move begins. */
  readonly needs: number;
  /** What the move has taken when it has ended. Negative if it has freed more than that. */
  readonly keeps: number;
  /** Whether the target could take this move alone. It may be slow, so it is asked last. */
  readonly isAllowed: () => boolean;
};

/** The search is exponential at worst, and runs on the leader's main thread. */
const STEPS_MAX = 100_000;

/** False only if no choice of targets works, in any order. A search that gets too long counts as a fit. */
export function canPack(moves: readonly (readonly Option[])[]): boolean {
  const chosen = new Map<string, Option[]>();
  const gains = Map.groupBy(
    moves.flat().filter(({ keeps }) => keeps < 0),
    ({ disk }) => disk,
  );
  const fits = (options: readonly Option[]): boolean => {
    let taken = gains.get(options[0]?.disk ?? '')?.reduce((sum, { keeps }) => sum + keeps, 0) ?? 0;
    const margin = ({ needs, keeps }: Option): number => needs - Math.max(0, keeps);
    // The best order begins with the moves that need the most beyond what they keep.
    return options
      .toSorted((a, b) => margin(b) - margin(a))
      .every((option) => {
        taken += Math.max(0, option.keeps);
        return taken + margin(option) <= option.room;
      });
  };
  let steps = 0;
  const place = (index: number): boolean =>
    moves[index]?.some((option) => {
      steps += 1;
      if (steps > STEPS_MAX) return true;
      const onDisk = chosen.getOrInsert(option.disk, []);
      onDisk.push(option);
      const works = fits(onDisk) && option.isAllowed() && place(index + 1);
      onDisk.pop();
      return works;
    }) ?? true;
  return place(0);
}
