/** Resource usage as table columns and as JSON. */
import { type Json, timeText } from '../../../shared/spec/message-json.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import type {
  CpuAndMemory,
  GetUsageHistoryResponse,
  HostUsage,
  ServiceUsage,
  TaskUsage,
  UsagePoint,
} from '../../../shared/wire/gen/usage.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import type { Column } from './table.ts';

const UNKNOWN = '?';
const NONE = '-';
const BARS = '▁▂▃▄▅▆▇█';
const SPARKLINE_WIDTH = 12;

type Measure = {
  readonly title: string;
  readonly of: (amount: CpuAndMemory) => number;
  readonly text: (value: number) => string;
  /** The least that a full bar means, so that the noise of an idle task is drawn flat. */
  readonly scaleMin: number;
};

const MEASURES: readonly Measure[] = [
  { title: 'cpu', of: ({ cpus }) => cpus, text: (cpus) => cpus.toFixed(2), scaleMin: 0.05 },
  { title: 'mem', of: ({ memoryBytes }) => memoryBytes, text: sizeText, scaleMin: 2 ** 20 },
];

type Figures = { readonly used: CpuAndMemory | undefined; readonly reserved: CpuAndMemory };

/** One kind of row. `bound` is its limit or total. */
export type UsageView<Row> = {
  readonly id: (row: Row) => string;
  readonly before: readonly Column<Row>[];
  readonly bound: { readonly title: string; readonly of: (row: Row) => CpuAndMemory };
  readonly after?: readonly Column<Row>[];
  /** Whether `used` lacks some tasks. */
  readonly isPartial?: (row: Row) => boolean;
  readonly json: (row: Row) => Readonly<Record<string, Json>>;
};

export const SERVICES_VIEW: UsageView<ServiceUsage> = {
  id: ({ serviceId }) => serviceId,
  before: [
    { title: 'service', cell: ({ name }) => name },
    { title: 'tasks', cell: ({ runningTasks }) => String(runningTasks) },
  ],
  bound: { title: 'limit', of: ({ limit }) => limit },
  isPartial: ({ runningTasks, measuredTasks }) => measuredTasks < runningTasks,
  json: ({ serviceId: id, name, stack, runningTasks, measuredTasks }) => ({
    id,
    name,
    stack,
    runningTasks,
    measuredTasks,
  }),
};

export const TASKS_VIEW: UsageView<TaskUsage> = {
  id: ({ taskId }) => taskId,
  before: [
    { title: 'task', cell: ({ slotName }) => slotName },
    { title: 'node', cell: ({ nodeName }) => nodeName },
  ],
  bound: { title: 'limit', of: ({ limit }) => limit },
  json: (task) => ({
    id: task.taskId,
    name: task.slotName,
    service: task.serviceName,
    serviceId: task.serviceId,
    stack: task.stack,
    node: task.nodeName,
    nodeId: task.nodeId,
  }),
};

/** The disk with the smallest share of free space. */
function freeDiskText({ disks }: HostUsage): string {
  const [disk] = disks.toSorted((a, b) => a.freeBytes / a.totalBytes - b.freeBytes / b.totalBytes);
  if (disk === undefined || disk.totalBytes === 0) return UNKNOWN;
  return `${sizeText(disk.freeBytes)} (${Math.floor((100 * disk.freeBytes) / disk.totalBytes)}%)`;
}

export const NODES_VIEW: UsageView<HostUsage> = {
  id: ({ nodeId }) => nodeId,
  before: [
    { title: 'node', cell: ({ name }) => name },
    { title: 'tasks', cell: ({ runningTasks }) => String(runningTasks) },
  ],
  bound: { title: 'total', of: ({ total }) => total },
  after: [{ title: 'disk free', cell: freeDiskText }],
  json: ({ nodeId: id, name, runningTasks, disks }) => ({
    id,
    name,
    runningTasks,
    disks: disks.map((disk) => ({ ...disk })),
  }),
};

type Window = Pick<GetUsageHistoryResponse, 'startMs' | 'stepMs' | 'steps'>;

/** Each bar is the highest point of its time, on a scale from 0. A dot means no sample. */
function sparkline(points: readonly UsagePoint[], window: Window, measure: Measure): string {
  const width = Math.min(SPARKLINE_WIDTH, window.steps);
  const peaks = Array.from({ length: width }, () => -1);
  for (const point of points) {
    const at = Math.floor(
      (((point.timeMs - window.startMs) / window.stepMs) * width) / window.steps,
    );
    peaks[at] = Math.max(peaks[at] ?? -1, measure.of(point));
  }
  const scale = Math.max(measure.scaleMin, ...peaks);
  return peaks
    .map((peak) => (peak < 0 ? '·' : BARS[Math.round((peak / scale) * (BARS.length - 1))]))
    .join('');
}

/** With `history`, a sparkline and the peak take the place of the reservation. */
export function usageListing<Row extends Figures>(
  view: UsageView<Row>,
  history: GetUsageHistoryResponse | undefined,
): {
  readonly id: (row: Row) => string;
  readonly columns: () => readonly Column<Row>[];
  readonly json: (row: Row) => Json;
} {
  const series = new Map(history?.series.map(({ id, points }) => [id, points]));
  const pointsOf = (row: Row): readonly UsagePoint[] => series.get(view.id(row)) ?? [];
  const columnsOf = (measure: Measure): Column<Row>[] => {
    const { title, of, text } = measure;
    const setting = (amount: CpuAndMemory): string => (of(amount) === 0 ? NONE : text(of(amount)));
    const used = (row: Row): string =>
      row.used === undefined ? UNKNOWN : text(of(row.used)) + (view.isPartial?.(row) ? '+' : '');
    const peak = (row: Row): string =>
      pointsOf(row).length === 0 ? UNKNOWN : text(Math.max(...pointsOf(row).map(of)));
    const middle: Column<Row>[] =
      history === undefined
        ? [{ title: `${title} reserved`, cell: ({ reserved }) => setting(reserved) }]
        : [
            {
              title: `${title} history`,
              cell: (row) => sparkline(pointsOf(row), history, measure),
            },
            { title: `${title} peak`, cell: peak },
          ];
    return [
      { title, cell: used },
      ...middle,
      { title: `${title} ${view.bound.title}`, cell: (row) => setting(view.bound.of(row)) },
    ];
  };
  return {
    id: view.id,
    columns: () => [...view.before, ...MEASURES.flatMap(columnsOf), ...(view.after ?? [])],
    json: (row) => ({
      ...view.json(row),
      used: row.used === undefined ? null : { ...row.used },
      reserved: { ...row.reserved },
      [view.bound.title]: { ...view.bound.of(row) },
      ...(history && {
        stepSeconds: history.stepMs / 1000,
        history: pointsOf(row).map(({ timeMs, cpus, memoryBytes }) => ({
          time: timeText(timestampOf(timeMs)),
          cpus,
          memoryBytes,
        })),
      }),
    }),
  };
}
