/** Compares the time that a failover, revert or restore states with the orders in its data. */
import assert from 'node:assert/strict';
import type { Finished } from '../../support/run.ts';
import { clockTime, type Order } from './observations.ts';
import type { StepRun } from './step.ts';

/** A stated time may precede the capture by the longest pause. */
export const PAUSE_MS = 10_000;

export const timesIn = (text: string): number[] =>
  Array.from(text.matchAll(/\d{4}-\d\d-\d\dT[\d:.]+Z/g), ([time]) => Date.parse(time));

/**
 * Records the loss that a command has stated. Returns a check that the database has the data of that time.
 *
 * @param earlier the acknowledged orders that the database had before it was lost
 */
export function noteStatedTime(
  { step, earlier }: { readonly step: StepRun; readonly earlier: readonly Order[] },
  result: Finished,
): (stored: Set<string>) => void {
  const [timeMs = assert.fail(`the command states no time: ${result.stderr}`)] = timesIn(
    result.stderr,
  );
  step.statesLoss(timeMs, result);
  return (stored) => {
    const wrong = earlier.find(({ item, startMs, endMs }) =>
      stored.has(item) ? startMs > timeMs + PAUSE_MS : endMs < timeMs,
    );
    if (wrong)
      assert.fail(
        `it stated ${clockTime(timeMs)}, but the data ${stored.has(wrong.item) ? 'has' : 'lacks'} ${wrong.item} of ${clockTime(wrong.endMs)}`,
      );
  };
}
