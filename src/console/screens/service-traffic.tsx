/** A routed service's charts of requests, errors and latency, with the releases of its stack. */
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { TrafficSeries } from '../../shared/console/views.ts';
import { milliseconds, rate } from '../lib/format.ts';
import { Chart } from '../ui/chart.tsx';
import type { PlotData } from '../ui/plot.ts';
import { Period, type Range, spanOf } from './period.tsx';

const STEPS = [1, 10, 100, 1000, 10_000, 100_000, 1e6].flatMap((step) => [
  step,
  step * 2,
  step * 5,
]);

const FIGURES = [
  { figure: 'requests', title: 'Requests', unit: ' a minute', format: rate },
  { figure: 'errors', title: '5xx responses', unit: ' a minute', format: rate },
  { figure: 'latency', title: 'Mean latency', unit: '', format: milliseconds },
] as const;

type Props = { readonly traffic: TrafficSeries; readonly range: Range };

function dataOf({ traffic, range }: Props, values: PlotData['values']): PlotData {
  return {
    timesMs: traffic.times,
    values,
    ...spanOf(traffic.times, traffic.requests, range),
    marks: [],
    events: traffic.releases.map(({ number, time }) => ({ label: `#${number}`, timeMs: time })),
  };
}

export function Traffic({ traffic, range }: Props): VNode {
  const charts = useMemo(
    () =>
      FIGURES.map(({ figure, ...chart }) => ({
        ...chart,
        data: dataOf({ traffic, range }, traffic[figure]),
        // A period without requests has no latency.
        now:
          (figure === 'latency'
            ? traffic.latency.findLast((ms) => ms !== null)
            : traffic[figure].at(-1)) ?? null,
      })),
    [traffic, range],
  );
  return (
    <section class="usage traffic" aria-label="Traffic">
      <header class="line">
        <h2>Traffic{traffic.releases.length > 0 && ', with the releases'}</h2>
        <Period range={range} />
      </header>
      {charts.map((chart) => (
        <Chart key={chart.title} {...chart} steps={STEPS} />
      ))}
    </section>
  );
}
