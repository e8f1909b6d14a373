/** The period that a service's charts show. */
import type { VNode } from 'preact';
import { serverNow } from '../api/client.ts';
import type { PlotData } from '../ui/plot.ts';
import { Link, withParameters } from '../ui/router.tsx';

const SPAN_MS = { hour: 3_600_000, day: 86_400_000 };

export type Range = keyof typeof SPAN_MS;

/** A young service fills the chart with what it has. */
export function spanOf(
  timesMs: PlotData['timesMs'],
  values: PlotData['values'],
  range: Range,
): Pick<PlotData, 'fromMs' | 'toMs'> {
  const toMs = Math.max(serverNow(), timesMs.at(-1) ?? 0);
  const firstMs = timesMs[values.findIndex((value) => value !== null)] ?? 0;
  const fromMs = Math.max(toMs - SPAN_MS[range], Math.min(firstMs, toMs - SPAN_MS[range] / 30));
  return { fromMs, toMs };
}

export const Period = ({ range }: { readonly range: Range }): VNode => (
  <nav class="segments" aria-label="Period">
    <Link to={withParameters({ range: '' })} current={range === 'hour'}>
      Hour
    </Link>
    <Link to={withParameters({ range: 'day' })} current={range === 'day'}>
      Day
    </Link>
  </nav>
);
