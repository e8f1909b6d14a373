/**
 * The types of the benchmark suite. A benchmark is a file in `bench/` that exports `bench`, and is
 * listed in `bench/kit/list.ts`. It verifies its results before it times them, and passes its
 * measurements to the session, which prints them and writes them as JSON lines.
 */

/**
 * The size of a run: about a second, only to check that the benchmark works; about a minute; or all
 * sizes.
 */
export type Size = 'tiny' | 'short' | 'full';

/** A performance goal: a lower or upper bound on a figure. */
export type Goal = { readonly atLeast: number } | { readonly atMost: number };

/** A goal, and a selector for the figures that are compared with it. */
export type GoalRow = {
  /** A description of the measured work, for the table of goals. */
  readonly work: string;
  readonly goal: Goal;
  /** The name of the benchmark that produces the figures. */
  readonly bench: string;
  /** A pattern that the figures' scenario must match. */
  readonly scenario: RegExp;
  readonly side?: string;
  readonly metric: string;
  readonly unit: string;
  /** A second metric of the same scenario, which must exist and is added to the first. */
  readonly plus?: string;
  /**
   * What is compared with the goal: the worst of the selected figures (default), or the greatest
   * divided by the least (`spread`).
   */
  readonly judge?: 'worst' | 'spread';
  /** The minimum number of matching figures for the goal to count as measured. Default: 1. */
  readonly figures?: number;
  /** The arguments of `npm run bench --` that measure this goal. */
  readonly command: string;
};

/** What identifies a figure, and how to read it. */
export type Label = {
  readonly scenario: string;
  /** The implementation or variant that was measured, such as `skein` or `docker`. */
  readonly side: string;
  /** What was measured, such as `wall` or `cpu`. */
  readonly metric: string;
  readonly unit: string;
  readonly better: 'more' | 'less';
  readonly goal?: Goal | undefined;
};

/** Runs one timed round, and verifies its result. @returns how many operations it did */
export type Round = () => number | Promise<number>;

/** One of the implementations or variants that are compared. */
export type Side = {
  readonly name: string;
  /** Sets up a round. This is not timed. */
  readonly prepare: () => Round | Promise<Round>;
  /** The goal for operations per second of CPU time. */
  readonly goal?: Goal | undefined;
};

export type Comparison = {
  readonly scenario: string;
  /** What is counted, in the plural, such as `decisions`. */
  readonly things: string;
  /** The number of measured rounds, which follow one warm-up round. */
  readonly rounds: number;
  /**
   * Whether this thread's CPU time is meaningful; false if other threads or processes do the work.
   */
  readonly countsCpu?: boolean;
};

export type Session = {
  readonly size: Size;
  /** What followed the benchmark's name on the command line. */
  readonly args: readonly string[];
  /** Returns the value for this run's size. */
  readonly pick: <T>(bySize: { readonly tiny: T; readonly short: T; readonly full: T }) => T;
  /** Runs each side once per round, and records its operations per second. */
  readonly compare: (comparison: Comparison, sides: readonly Side[]) => Promise<void>;
  /** Records values that the benchmark measured itself. */
  readonly record: (label: Label, samples: readonly number[]) => void;
  /** Prints a line of progress or information. */
  readonly note: (text: string) => void;
};

export type Bench = {
  readonly about: string;
  /** The help text for the benchmark's own flags. */
  readonly usage?: string;
  /** Additional environment variables for the benchmark's process. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Whether the benchmark runs only when it is named, because it is too long for a run of all. */
  readonly onRequest?: boolean;
  /**
   * Whether the benchmark prints its own table, so that single figures are printed only with
   * `--verbose`.
   */
  readonly hasTable?: boolean;
  readonly run: (session: Session) => Promise<void>;
};
