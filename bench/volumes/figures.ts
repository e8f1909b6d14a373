/** The figures of `volumes`, with their targets. */
import type { Label } from '../kit/bench.ts';
import { median } from '../kit/stats.ts';
import type { Data } from './plan.ts';
import { SCENARIOS, VOLUME_TARGETS } from './targets.ts';

export type Figure = Pick<Label, 'scenario' | 'side' | 'metric' | 'unit'> & {
  readonly samples: readonly number[];
};

export function labelOf({ scenario, side, metric, unit }: Figure): Label {
  const target = VOLUME_TARGETS.find(
    (row) => row.scenario.test(scenario) && row.side === side && row.metric === metric,
  );
  const better = metric === 'rate' ? 'more' : 'less';
  return { scenario, side, metric, unit, better, goal: target?.goal };
}

/** What a copy of the largest database costs, as a multiple of the smallest's. */
export function scalingOf(figures: readonly Figure[], data: readonly Data[]): Figure[] {
  const [small, ...others] = data
    .filter(({ kind }) => kind === 'postgres')
    .toSorted((a, b) => a.amount - b.amount);
  const large = others.at(-1);
  if (small === undefined || large === undefined) return [];
  const costsOf = ({ name }: Data): Figure[] =>
    figures.filter(
      ({ scenario, metric }) =>
        scenario === `${name}: ${SCENARIOS.copy}` && ['written', 'cpu'].includes(metric),
    );
  const scenario = `${large.name} / ${small.name}: ${SCENARIOS.copy}`;
  return costsOf(large).map(({ side, metric, samples }) => {
    const under = costsOf(small).find((each) => each.side === side && each.metric === metric);
    const ratio = median(samples) / median(under?.samples ?? []);
    return { scenario, side, metric, unit: 'x', samples: [ratio] };
  });
}
