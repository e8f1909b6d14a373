/** Where the leader runs: on one manager alone, or in a group of them. */
import type { Store } from '../../../src/main/cluster/store/transaction.ts';
import type { SimulatedLeader } from './leader.ts';

export type Stage = {
  /** What is committed, and nothing else. It is for reading. */
  readonly store: Store;
  /** The time of the leader whose clock is furthest. */
  readonly nowMs: () => number;
  /** Of 100 events, so many cost the leadership while what they have set off is under way. */
  readonly lossPercent: number;
  /** Whom a call reaches now: one that leads or believes so, if there is any. */
  readonly leader: () => SimulatedLeader;
  /** Resolves when a manager is about to lead, given that time passes. */
  readonly open: () => Promise<void>;
  /** Managers that were away come back, and another leadership begins. */
  readonly begin: () => void;
  /** Who leads loses the leadership. */
  readonly end: () => void;
  /** From now on a commit takes up to about so long. */
  readonly delayCommits: (msMax: number) => void;
  /** The error of the host's clock on the manager that last began to lead, and so wrote the latest commit. */
  readonly clockErrorMs: () => number;
  /** The clock of who leads is set, to be off by so much. */
  readonly setClock: (errorMs: number) => void;
};
