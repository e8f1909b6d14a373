/** What a feature provides to run its jobs in the simulation, and what it gets from it. */
import type { Job, JobTerm, Write } from '../../../../src/main/cluster/store/controller.ts';
import type { Store } from '../../../../src/main/cluster/store/transaction.ts';
import type { World } from '../../world.ts';

export type JobSetting = {
  readonly world: World;
  /** For reading and watching. It holds the cluster object `cluster`. */
  readonly store: Store;
  /** A user's write. Resolves with false if there is no leader, or leadership is lost before the commit. */
  readonly write: (write: Write) => Promise<boolean>;
  /** Counts an event and adds it to the trace. */
  readonly count: (what: string) => void;
  /** Call it when outside work begins: during the faults, leadership is sometimes lost within `withinMs`. */
  readonly mayInterrupt: (withinMs: number) => void;
  /** An outside call that takes `ms`. It rejects when the signal aborts. */
  readonly takes: (ms: number, signal: AbortSignal) => Promise<void>;
};

export type JobScenario = {
  /** The time between two events is drawn from these. */
  readonly pausesMs: readonly number[];
  /** The error of a new leader's host clock is drawn from these. */
  readonly clockErrorsMs: readonly number[];
  /** The errors to which a leader's clock may be set during its term. It is right again before `finish`. */
  readonly clockStepsMs?: readonly number[];
  /** The jobs of a new term. `wallMs` is the host's clock. */
  readonly jobs: (term: JobTerm, wallMs: () => number) => readonly Job[];
  /** Fills the store before the first term. */
  readonly prepare: Write;
  /** An action of a user or a fault of the outside world, before each event. There is always a leader. */
  readonly act: () => void;
  /** Repairs the outside world, lets time pass and checks the outcome. The leader no longer changes. */
  readonly finish: () => Promise<void>;
};

export type NewJobScenario = (setting: JobSetting) => JobScenario;
