/** The view of one service. */
import type { Cluster, Control } from '../../../shared/client/cluster.ts';
import { diagnoseTask, taskDiagnoser } from '../../../shared/client/diagnosis/diagnose-task.ts';
import { serviceRows, type TaskRow } from '../../../shared/client/lists.ts';
import {
  type Amounts,
  type EventRow,
  PAGE_ROWS,
  type ServiceView,
  type UsageSeries,
} from '../../../shared/console/views.ts';
import { routedPorts } from '../../../shared/model/routes/routed-ports.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import type { Service, Task } from '../../../shared/wire/gen/objects.ts';
import type { Resources } from '../../../shared/wire/gen/types.ts';
import type { GetUsageResponse } from '../../../shared/wire/gen/usage.ts';
import { Application } from './application.ts';
import { lastChange } from './last-change.ts';
import { currentRow, notesOf, Problems, USAGE_MS } from './list-views.ts';
import { problemRows } from './problem-rows.ts';
import { clipped, cores, eventRow, isOut, serviceRow, taskRow, timeOf } from './rows.ts';
import type { ViewContext, ViewSource } from './shared-view.ts';
import { SideData } from './side-data.ts';
import { type Traffic, trafficOf, trafficSeries } from './traffic-series.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { allProblems } from '../../../shared/model/monitoring/problem-entries.ts';

const EVENTS = { rows: 50, spanMs: 7 * 86_400_000 } as const;
const SPAN_MS = { hour: 3_600_000, day: 86_400_000 } as const;

const MISSING: ServiceView = {
  service: null,
  problems: [],
  tasks: [],
  paging: { offset: 0, total: 0 },
  history: [],
  historyCount: 0,
  usage: null,
  traffic: null,
  events: [],
  notes: [],
};

type Query = {
  readonly name: string;
  readonly offset: number;
  readonly range: keyof typeof SPAN_MS;
  /** Whether the token is limited to a stack. */
  readonly isLimited: boolean;
  /** Only for `lastChange`. */
  readonly trusted: Pick<Control, 'GetService'>;
};

type Events = { readonly rows: readonly EventRow[]; readonly warnings: readonly string[] };

async function* eventsOf(
  { events }: Cluster,
  service: string,
  signal: AbortSignal,
): AsyncGenerator<Events> {
  const request = { service, follow: true, since: timestampOf(Date.now() - EVENTS.spanMs) };
  const warnings = new Set<string>();
  let rows: readonly EventRow[] = [];
  let [count, isLive] = [0, false];
  for await (const response of events.ReadHistory(request, { signal })) {
    const added = response.events.slice(-EVENTS.rows).map((each) => eventRow(each, `${count++}`));
    rows = [...added.toReversed(), ...rows].slice(0, EVENTS.rows);
    for (const warning of response.warnings) warnings.add(warning);
    isLive ||= response.endOfPast;
    if (isLive) yield { rows, warnings: [...warnings] };
  }
}

async function seriesOf(
  { usage }: Cluster,
  serviceId: string,
  spanMs: number,
  signal: AbortSignal,
): Promise<UsageSeries> {
  const request = { of: 'services', serviceIds: [serviceId], spanMs };
  const { startMs, stepMs, steps, series } = await usage.GetUsageHistory(request, { signal });
  const byTime = new Map(series[0]?.points.map((point) => [point.timeMs, point]));
  const times = Array.from({ length: steps }, (_, at) => startMs + at * stepMs);
  const points = times.map((time) => byTime.get(time));
  return {
    times,
    cpu: points.map((point) => (point === undefined ? null : cores(point.cpus))),
    memory: points.map((point) => point?.memoryBytes ?? null),
  };
}

/** A stack's token gets the scheduler's own words, because the fuller diagnosis describes nodes. */
async function taskRowMaker({ control }: Cluster, tasks: readonly Task[], isLimited: boolean) {
  const { nodes } = await control.ListNodes({});
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const diagnose = isLimited ? undefined : await taskDiagnoser(control, tasks, nodes);
  return (task: Task): TaskRow => {
    const node = byId.get(task.nodeId);
    return { task, node, diagnosis: diagnose ? diagnose(task) : diagnoseTask(task, node) };
  };
}

const perTask = (resources: Resources | undefined): Amounts => ({
  cpu: (resources?.nanoCpus ?? 0) / 1e9 || null,
  memory: resources?.memoryBytes || null,
});

function settingsOf({ meta, spec, previousSpec }: Service) {
  const { mode, annotations, task } = spec;
  return {
    createdAt: timeOf(meta.createdAt),
    labels: Object.entries(annotations.labels)
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .slice(0, PAGE_ROWS)
      .map(([key, value]) => [clipped(key), clipped(value)] as const),
    scale: mode?.case === 'replicated' ? Number(mode.value.replicas) : null,
    canRollBack: previousSpec !== undefined,
    isStopped: isStopped(spec),
    reserved: perTask(task.resources?.reservations),
    limit: perTask(task.resources?.limits),
  };
}

export function serviceView(context: ViewContext, query: Query): ViewSource<ServiceView> {
  const problems = new Problems(context);
  const usage = new SideData<GetUsageResponse>(context, 'usage', USAGE_MS);
  const series = new SideData<UsageSeries>(context, 'usage', 2 * USAGE_MS);
  const traffic = new SideData<Traffic>(context, 'requests', 2 * USAGE_MS);
  const events = new SideData<Events>(context, 'events', 1000);
  const application = new Application(context, 1000);
  let serviceId: string | undefined;
  return {
    scope: () =>
      serviceId === undefined
        ? { kinds: ['service'] }
        : { kinds: ['service', 'task', 'node'], serviceIds: [serviceId] },
    read: async (cluster) => {
      const filters = { names: [query.name] };
      const [service] = (await cluster.control.ListServices({ filters })).services;
      serviceId = service?.id;
      if (service === undefined) return () => MISSING;
      const { id } = service;
      void application.refresh(cluster, [service]);
      const [[row], page, differences] = await Promise.all([
        serviceRows(cluster, [service]),
        cluster.pages.ListTaskPage({ serviceId: id, offset: query.offset }),
        lastChange(service, cluster.control, query.trusted),
        problems.follow(cluster),
      ]);
      if (row === undefined) return () => MISSING;
      const rowOf = await taskRowMaker(cluster, page.tasks, query.isLimited);
      const request = { serviceIds: [id], withTasks: true };
      void usage.refresh((signal) => cluster.usage.GetUsage(request, { signal }));
      void series.refresh((signal) => seriesOf(cluster, id, SPAN_MS[query.range], signal));
      const isRouted = routedPorts(service.spec.annotations.labels).length > 0;
      if (isRouted)
        void traffic.refresh((signal) => trafficOf(cluster, id, SPAN_MS[query.range], signal));
      void events.refresh((signal) => eventsOf(cluster, service.spec.annotations.name, signal));
      return () => {
        const used = new Map(usage.value?.tasks.map((each) => [each.taskId, each.used]));
        const sum = usage.value?.services.find((each) => each.serviceId === id)?.used;
        const all = problems.last ? allProblems(problems.last) : [];
        const own = all.filter(({ objectId }) => objectId === id);
        const missing = [
          ...series.notes,
          ...traffic.notes,
          ...(traffic.value?.notes ?? []),
          ...events.notes,
          ...(events.value?.warnings ?? []),
        ];
        const parts = application.of(service);
        const downIds = new Set(isOut(row) ? [id] : []);
        return {
          service: {
            ...serviceRow(currentRow(context, row), sum, parts),
            ...settingsOf(service),
            differences,
          },
          problems: problemRows(own, downIds, parts.releases),
          tasks: page.tasks.map((task) => taskRow(rowOf(task), used.get(task.id), parts.releases)),
          paging: { offset: page.offset, total: page.total },
          history: page.history.map((task) => taskRow(rowOf(task), undefined, parts.releases)),
          historyCount: page.historyTotal,
          usage: series.value ?? null,
          traffic: isRouted ? trafficSeries(traffic.value, parts.releases) : null,
          events: events.value?.rows ?? [],
          notes: notesOf(problems, usage, ...missing, ...application.notes),
        };
      };
    },
  };
}
