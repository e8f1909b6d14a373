/** A service's CPU and memory charts. */
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { ServiceDetail, UsageSeries } from '../../shared/console/views.ts';
import { bytes, cpus } from '../lib/format.ts';
import { Chart } from '../ui/chart.tsx';
import type { PlotData } from '../ui/plot.ts';
import { Period, type Range, spanOf } from './period.tsx';

const CPU_STEPS = [0.01, 0.1, 1, 10, 100, 1000].flatMap((step) => [step, step * 2, step * 5]);
const MEMORY_STEPS = Array.from({ length: 26 }, (_, at) => 2 ** (at + 19));

type Props = {
  readonly service: ServiceDetail;
  readonly usage: UsageSeries | null;
  readonly range: Range;
  /** False if charts above these have the control. */
  readonly hasPeriod: boolean;
};

function dataOf({ service, usage, range }: Props, figure: 'cpu' | 'memory'): PlotData {
  const timesMs = usage?.times ?? [];
  const values = usage?.[figure] ?? [];
  const tasks = service.running ?? 0;
  const marks = (['reserved', 'limit'] as const).flatMap((label) => {
    const value = (service[label][figure] ?? 0) * tasks;
    return value > 0 ? [{ label, value }] : [];
  });
  return { timesMs, values, ...spanOf(timesMs, values, range), marks };
}

export function Usage(props: Props): VNode {
  const { service, usage, range } = props;
  const [cpu, memory] = useMemo(
    () => [dataOf(props, 'cpu'), dataOf(props, 'memory')] as const,
    [service, usage, range],
  );
  return (
    <section class="usage" aria-label="Usage">
      <header class="line">
        <h2>Usage of all tasks</h2>
        {props.hasPeriod && <Period range={range} />}
      </header>
      <Chart
        title="CPU"
        unit=" cores"
        data={cpu}
        now={service.used.cpu}
        format={cpus}
        steps={CPU_STEPS}
      />
      <Chart
        title="Memory"
        data={memory}
        now={service.used.memory}
        format={bytes}
        steps={MEMORY_STEPS}
      />
    </section>
  );
}
