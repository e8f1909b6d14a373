/** One seed of the main simulations. The `sim` stage plays hundreds, and checks what they cover. */
import { test } from 'node:test';
import { playSeed as jobs } from '../sim/leader/jobs/simulation.ts';
import { playSeed as outages } from '../sim/leader/outages.ts';
import { playSeed as leader } from '../sim/leader/simulation.ts';
import { playSeed as raft } from '../sim/simulation.ts';
import { playSeed as volumes } from '../sim/volumes/simulation.ts';

for (const [name, flag, playSeed] of [
  ['raft', '', raft],
  ['leader', '--leader ', leader],
  ['outage', '--outages ', outages],
  ['job', '--jobs ', jobs],
  ['volume', '--volumes ', volumes],
] as const) {
  test(`the ${name} simulation passes seed 1`, async () => {
    const { failure } = await playSeed(1n);
    if (failure !== null) throw new Error(`npm run sim -- ${flag}--seed 1`, { cause: failure });
  });
}
