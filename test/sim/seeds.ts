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
