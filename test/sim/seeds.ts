/** How the tests play many seeds of a simulation. */
import { Piscina } from 'piscina';
import type { RunResult } from './leader/simulation.ts';

/** By the flag of `npm run sim`. Each simulation's own test plays the seeds from 1 to this number; CI may play fewer. */
export const FIXED_SEEDS = {
  '--leader': 150n,
  '--outages': 100n,
  '--rebalancing': 8n,
  '--spread': 30n,
  '--jobs': 12n,
  '--volume-life': 100n,
  '--patch': 100n,
} as const;

/**
 * Returns the `playSeed` of the module at `url`, which runs in a worker thread. In a test's own thread, Node's test
 * runner tracks every promise, and that slows a simulation down.
 */
export function playInThread(url: string): (seed: bigint) => Promise<RunResult> {
  const thread = new Piscina<bigint, RunResult>({
    filename: url,
    name: 'playSeed',
    minThreads: 1,
    maxThreads: 1,
  });
  return (seed) => thread.run(seed);
}
