/** Records ratios between managers, and between sizes, within each round. */
import type { Session } from '../kit/bench.ts';
import { goalOf } from '../kit/goals.ts';
import { ratios } from '../kit/stats.ts';
import { mainMs, sentBytes } from './figures.ts';
import type { Measured } from './measure.ts';

export type Costs = Pick<Measured, 'wallMs' | 'cpuMs' | 'threadsMs' | 'traffic'>;

type Sides = ReadonlyMap<string, readonly Costs[]>;

/** The goal for Skein's time and CPU, as a multiple of another checkout's. */
const BASE_GOAL = { atMost: 1.1 } as const;

const METRICS = {
  wall: (m: Costs) => m.wallMs,
  cpu: (m: Costs) => m.cpuMs,
  main: mainMs,
  sent: (m: Costs) => sentBytes(m),
} as const;

type Metric = keyof typeof METRICS;

/** The name of a side whose manager is Skein's, and whose workers simulate Docker Engines. */
export const withEngines = (side: string): string => `${side}, Docker's workers`;

export const PAIRS: readonly (readonly [
  over: string,
  under: string,
  metrics: readonly Metric[],
])[] = [
  ['docker', 'skein', ['wall', 'cpu']],
  ['docker', 'base', ['wall', 'cpu']],
  ['docker', withEngines('skein'), ['wall', 'cpu']],
  ['docker', withEngines('base'), ['wall', 'cpu']],
  ['skein', 'base', ['wall', 'cpu', 'main', 'sent']],
  [withEngines('skein'), withEngines('base'), ['wall', 'cpu']],
  ['skein', 'inline', ['wall', 'cpu', 'main']],
  ['skein', 'floor', ['wall']],
  ['tenfold', 'this', ['cpu', 'main', 'sent']],
];

/**
 * @param sides the measured rounds of each compared manager. `tenfold` is the manager `this` with
 * ten times the tasks
 */
export function reportRatios(
  session: Pick<Session, 'record'>,
  scenario: string,
  sides: Sides,
): void {
  for (const [over, under, metrics] of PAIRS) {
    const [above, below] = [sides.get(over), sides.get(under)];
    if (above === undefined || below === undefined) continue;
    const [side, better] = [`${over} / ${under}`, over === 'docker' ? 'more' : 'less'] as const;
    for (const metric of metrics) {
      const samples = ratios(above.map(METRICS[metric]), below.map(METRICS[metric]));
      const label = { scenario, side, metric, unit: 'x', better };
      const isCost =
        over === 'skein' && under === 'base' && (metric === 'wall' || metric === 'cpu');
      session.record({ ...label, goal: isCost ? BASE_GOAL : goalOf(label) }, samples);
    }
  }
}

/** Records how Skein's costs grow when the size of `scenario` is multiplied by ten. */
export function reportGrowth(
  session: Pick<Session, 'record'>,
  scenario: string,
  small: Sides,
  large: Sides,
): void {
  const sizes = { tenfold: large.get('skein') ?? [], this: small.get('skein') ?? [] };
  reportRatios(session, scenario, new Map(Object.entries(sizes)));
}
