/** Whether a series of a long run has levelled off, or stays within its bound. */
import { median, quantile } from '../kit/stats.ts';

export type Point = { readonly minute: number; readonly value: number };

export type Rule = {
  /** How much the series may rise from the third quarter of the run to the last, and still be level. */
  readonly tolerance: number;
  /** A documented maximum. Up to it, the series may grow. */
  readonly bound?: number;
};

export type Verdict = {
  readonly result: 'level' | 'within its bound' | 'GROWING' | 'OVER ITS BOUND' | 'too few samples';
  /** The median of the last quarter. */
  readonly last: number;
  readonly peak: number;
  /** The growth rate, from the third quarter of the run to the last. */
  readonly perHour: number;
};

/**
 * The minimum number of samples: three per quarter of the run, so that one spike does not move a
 * median.
 */
const POINTS_MIN = 12;

const middleOf = (points: readonly Point[]): Point => ({
  minute: median(points.map(({ minute }) => minute)),
  value: median(points.map(({ value }) => value)),
});

const floorOf = (points: readonly Point[]): number =>
  quantile(
    points.map(({ value }) => value),
    0.1,
  );

/**
 * Decides whether a series still grows, ignoring the first half of the run as warm-up. A leak
 * raises both the median and the lowest values, while late garbage collection raises only the
 * median.
 */
export function judge(points: readonly Point[], { tolerance, bound }: Rule): Verdict {
  const quarter = Math.max(1, Math.floor(points.length / 4));
  const [third, fourth] = [points.slice(-2 * quarter, -quarter), points.slice(-quarter)];
  const [before, after] = [middleOf(third), middleOf(fourth)];
  const rise = Math.min(after.value - before.value, floorOf(fourth) - floorOf(third));
  const peak = Math.max(...points.map(({ value }) => value));
  const figures = {
    last: after.value,
    peak,
    perHour: (60 * rise) / (after.minute - before.minute),
  };
  if (bound !== undefined && peak > bound) return { result: 'OVER ITS BOUND', ...figures };
  if (points.length < POINTS_MIN) return { result: 'too few samples', ...figures };
  if (rise <= tolerance) return { result: 'level', ...figures };
  return { result: bound === undefined ? 'GROWING' : 'within its bound', ...figures };
}
