/** The scenarios of `volumes`, and the targets of a volume in a pool. */
import type { Goal, GoalRow } from '../kit/bench.ts';

export const FREQUENT_SECONDS = 10;

export const SCENARIOS = {
  copy: 'a copy',
  backup: 'a backup',
  several: 'a copy of two volumes',
  move: 'a move',
  frequent: `a copy every ${FREQUENT_SECONDS} s`,
} as const;

const LARGE = 'Postgres of 10 GiB';

function target(
  row: keyof typeof SCENARIOS,
  data: string | undefined,
  [metric, unit]: readonly [string, string],
  goal: Goal,
): GoalRow {
  return {
    work: `in a pool, ${SCENARIOS[row]}${data === undefined ? '' : `, ${data}`}: ${metric}`,
    bench: 'volumes',
    scenario: new RegExp(`^${data ?? '.*'}: ${SCENARIOS[row]}$`),
    side: 'pool',
    metric,
    unit,
    goal,
    command: `volumes --full --subjects pool --rows ${row}`,
  };
}

export const VOLUME_TARGETS: readonly GoalRow[] = [
  target('copy', undefined, ['pause', 's'], { atMost: 0.3 }),
  target('backup', undefined, ['pause', 's'], { atMost: 0.3 }),
  target('several', undefined, ['pause', 's'], { atMost: 0.3 }),
  target('copy', `${LARGE} / Postgres of 1 GiB`, ['written', 'x'], { atMost: 2 }),
  target('copy', `${LARGE} / Postgres of 1 GiB`, ['cpu', 'x'], { atMost: 2 }),
  target('frequent', LARGE, ['overdue', 'copies'], { atMost: 0 }),
  target('frequent', LARGE, ['lost', 's'], { atMost: 20 }),
  target('frequent', LARGE, ['oldest', 's'], { atMost: 20 }),
  target('move', LARGE, ['downtime', 's'], { atMost: 3 }),
  ...['new', 'after 1000 snapshots'].map((age) => ({
    work: `pgbench in a pool over ext4, ${age}`,
    bench: 'volumes',
    scenario: new RegExp(`^pgbench, ${age}$`),
    side: 'pool / ext4',
    metric: 'rate',
    unit: 'x',
    goal: { atLeast: 0.7 },
    command: 'volumes --full --rows pgbench',
  })),
];
