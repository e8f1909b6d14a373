/** The scenarios of `peers`, and Skein's targets in them. */
import type { GoalRow } from '../kit/bench.ts';
import type { Row } from './plan.ts';

export const UPDATE = { replicas: 6, parallelism: 2 } as const;

export const SCENARIOS: Readonly<Record<Row, string>> = {
  idle: 'idle',
  one: 'command to 1 running container',
  thirty: 'command to 30 running containers',
  update: `rolling update of ${UPDATE.replicas} containers, ${UPDATE.parallelism} at a time`,
  recovery: 'killed container to its replacement',
  early: 'container killed after a second to its replacement, with a delay of 100 ms',
  compose: 'killed container of a Compose service to its replacement',
  hundred: '100 running containers',
};

const about = (row: Row) => ({
  bench: 'peers',
  scenario: new RegExp(`^${SCENARIOS[row]}$`),
  command: `peers --rows ${row}`,
});

function ratio(row: Row, peer: string, atMost: number): GoalRow {
  const side = `skein / ${peer}`;
  const work = `real containers, ${SCENARIOS[row]}: ${side}`;
  return { ...about(row), work, side, metric: 'wall', unit: 'x', goal: { atMost } };
}

export const PEER_TARGETS: readonly GoalRow[] = [
  {
    ...about('idle'),
    work: 'an idle manager from the single file: memory (PSS)',
    side: 'skein',
    metric: 'memory',
    unit: 'MiB',
    goal: { atMost: 130 },
  },
  {
    ...about('idle'),
    work: "an idle manager: CPU time added to a plain dockerd's",
    side: 'skein adds',
    metric: 'cpu',
    unit: 'ms/s',
    goal: { atMost: 8 },
  },
  ratio('one', 'docker run', 1.5),
  ratio('one', 'swarm', 0.9),
  ratio('one', 'nomad', 1),
  ratio('thirty', 'docker run', 1.1),
  ratio('recovery', 'swarm', 1),
  ratio('recovery', 'nomad', 1),
  ratio('early', 'swarm', 1),
  {
    ...about('compose'),
    work: `real containers, ${SCENARIOS.compose}`,
    side: 'skein',
    metric: 'wall',
    unit: 'ms',
    goal: { atMost: 1000 },
  },
];
