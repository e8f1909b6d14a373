/** Records the figures of one manager's rounds of one workload (a *shape*). */
import { type Stream, STREAMS, type Traffic } from '../crowd/messages.ts';
import type { Label, Session } from '../kit/bench.ts';
import { goalOf } from '../kit/goals.ts';
import { sum } from '../kit/stats.ts';
import type { ProbeReading, Spread } from '../support/probe-messages.ts';
import type { Measured } from './measure.ts';

const FEEDS = STREAMS.slice(STREAMS.indexOf('networks'));
/** Threads and streams with less than this share of the total are not listed. */
const SHARE_MIN = 0.005;

const bytesOf = ({ bytes }: Traffic, streams: readonly Stream[]): number =>
  sum(streams.map((stream) => bytes[stream] ?? 0));

export const sentBytes = (
  { traffic }: Pick<Measured, 'traffic'>,
  streams: readonly Stream[] = STREAMS,
): number => sum(traffic.map((worker) => bytesOf(worker, streams)));

export const mainMs = ({ threadsMs }: Pick<Measured, 'threadsMs'>): number =>
  threadsMs.get('main') ?? 0;

type Figure = readonly [metric: string, unit: string, of: (measured: Measured) => number];

const TIMES: readonly Figure[] = [
  ['wall', 'ms', (m) => m.wallMs / m.times],
  ['delivered', 'ms', (m) => m.deliveredMs / m.times],
];

const COSTS: readonly Figure[] = [
  ['cpu', 'ms', (m) => m.cpuMs],
  ['workers', 'ms of CPU', (m) => m.crowdCpuMs],
  ['calls', 'a task', (m) => m.calls / m.tasks],
  ['wrote', 'MB', (m) => m.writtenBytes / 1e6],
  ['sent', 'MB', (m) => sentBytes(m) / 1e6],
];

const WORK: readonly Figure[] = [
  ['writes', 'a task', (m) => (m.work?.taskWrites ?? Number.NaN) / m.tasks],
  ['confirmed', 'calls', (m) => m.work?.confirmations ?? Number.NaN],
];

type Cpu = Pick<Measured, 'threadsMs' | 'cpuMs'>;

/** The names of the threads that did a notable share of the work, busiest first. */
export const threadsOf = (rounds: readonly Cpu[]): readonly string[] => {
  const totalOf = (name: string): number => sum(rounds.map((m) => m.threadsMs.get(name) ?? 0));
  return [...new Set(rounds.flatMap(({ threadsMs }) => [...threadsMs.keys()]))]
    .filter((name) => totalOf(name) >= SHARE_MIN * sum(rounds.map(({ cpuMs }) => cpuMs)))
    .toSorted((a, b) => totalOf(b) - totalOf(a));
};

export const percentOf = ({ threadsMs, cpuMs }: Cpu, thread: string): number =>
  (100 * (threadsMs.get(thread) ?? 0)) / cpuMs;

const byThread = (rounds: readonly Measured[]): readonly Figure[] => [
  ['main', 'ms of CPU', mainMs],
  ...threadsOf(rounds).map((name): Figure => ['thread', `% ${name}`, (m) => percentOf(m, name)]),
];

const most = ({ traffic }: Measured, streams: readonly Stream[]): number =>
  Math.max(...traffic.map((worker) => bytesOf(worker, streams)));

/**
 * The bytes sent per stream: in total or, if only one task changed, to the worker that got the
 * most.
 */
function byStream(rounds: readonly Measured[], isSingle: boolean): readonly Figure[] {
  const isUsed = (stream: Stream): boolean =>
    rounds.some((m) => sentBytes(m, [stream]) > (isSingle ? 0 : SHARE_MIN * sentBytes(m)));
  const used = STREAMS.filter(isUsed);
  if (!isSingle)
    return used.map((name) => ['stream', `MB of ${name}`, (m) => sentBytes(m, [name]) / 1e6]);
  return [
    ...used.map((name): Figure => ['to a node', `bytes of ${name}`, (m) => most(m, [name])]),
    ['to a node', 'bytes of all feeds', (m) => most(m, FEEDS)],
  ];
}

const inside =
  (of: (reading: ProbeReading, measured: Measured) => number) =>
  (measured: Measured): number =>
    measured.reading === undefined ? Number.NaN : of(measured.reading, measured);

const DETAILS: readonly Figure[] = [
  ['cpu', 'us a task', (m) => (m.cpuMs * 1000) / m.tasks],
  ['main', 'us a task', (m) => (mainMs(m) * 1000) / m.tasks],
  ['log', 'bytes a task', inside(({ log }, m) => log.bytes / m.tasks)],
  ['turn', 'ms of CPU, longest', inside((r) => r.mainThread.longestCpuMs)],
  ['turn', 'ms of wall, longest', inside((r) => r.mainThread.longestMs)],
  ['turn p99', 'ms of CPU', inside((r) => r.mainThread.p99CpuMs)],
  ['turns > 10 ms', '% of the thread', inside((r) => r.mainThread.longShare * 100)],
  ['gc', 'us a task', inside((r, m) => (r.mainThread.gcMs * 1000) / m.tasks)],
  ['gc', 'ms, longest', inside((r) => r.mainThread.longestGcMs)],
  ['peak', 'MiB', (m) => m.peakBytes / 2 ** 20],
  ['crowd peak', 'MiB', (m) => m.crowdPeakBytes / 2 ** 20],
];

/** The rate in tasks per second, between the first task's commit and the last one's. */
const rate = ({ count, firstMs, lastMs }: Spread): number =>
  (count * 1000) / Math.max(1, lastMs - firstMs);

const stage = (metric: string, key: 'assigned' | 'running'): readonly Figure[] => [
  [metric, 'tasks/s', inside((r) => rate(r[key]))],
  ...(['p50', 'p99'] as const).flatMap((share): Figure[] => [
    [`${metric} ${share}`, 'ms since the call', inside((r) => r[key][`${share}Ms`])],
    [`${metric} ${share}`, "ms of a task's life", inside((r) => r[`${key}After`][`${share}Ms`])],
  ]),
];

const OF_NEW_TASKS: readonly Figure[] = [
  ['made', 'tasks/s', inside((r) => rate(r.created))],
  ...stage('placed', 'assigned'),
  ...stage('running', 'running'),
  ['store', 'bytes a task', inside((r) => r.storeBytesPerTask)],
];

export function reportFigures(
  session: Pick<Session, 'record'>,
  { scenario, side }: Pick<Label, 'scenario' | 'side'>,
  rounds: readonly Measured[],
): void {
  const [first] = rounds;
  if (first === undefined) return;
  const isSingle = first.tasks === 1;
  const figures: readonly Figure[] = [
    ...TIMES,
    ...(isSingle ? [] : [['rate', 'tasks/s', (m) => (m.tasks * 1000) / m.wallMs] satisfies Figure]),
    ...COSTS,
    ...(first.work === undefined ? [] : WORK),
    ...byStream(rounds, isSingle),
    ...(side === 'docker' ? [] : byThread(rounds)),
    ...(first.reading === undefined ? [] : DETAILS),
    ...((first.reading?.created.count ?? 0) > 0 ? OF_NEW_TASKS : []),
  ];
  for (const [metric, unit, of] of figures) {
    const better = unit === 'tasks/s' ? 'more' : 'less';
    const label = { scenario, side, metric, unit, better } as const;
    session.record({ ...label, goal: goalOf(label) }, rounds.map(of));
  }
}
