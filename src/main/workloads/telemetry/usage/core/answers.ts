/** Validates a node's usage reports. Each function throws for an implausible response. */
import { OOM_KILLS } from '../../../../../shared/model/nodes/oom-kills.ts';
import { STEP_BYTES } from '../../../../../shared/model/monitoring/usage.ts';
import type {
  CpuAndMemory,
  DiskUsage,
  GetNodeDisksResponse,
  GetNodeHistoryResponse,
  GetNodeUsageResponse,
  TaskSample,
} from '../../../../../shared/wire/gen/usage.ts';

export type NodeReport = {
  readonly host: CpuAndMemory | undefined;
  readonly tasks: ReadonlyMap<string, TaskSample>;
  readonly disks: readonly DiskUsage[];
};

export type HostReport = Omit<GetNodeDisksResponse, 'nowMs'> & {
  /** How far the host's clock is at least ahead of this manager's; negative if behind. Undefined if the node has sent no time. */
  readonly aheadMs: number | undefined;
};

/** In the year 9892. */
const TIME_MAX_MS = 2.5e14;
const CPUS_MAX = 65_536;
const MEMORY_BYTES_MAX = 2 ** 50;
const DISKS_MAX = 8;
const DISK_KIND = /^[a-z]{1,16}$/;
const DISK_PATH = /^\P{Cc}{1,4096}$/u;

/** False for NaN. */
const isWithin = (value: number, max: number): boolean => value >= 0 && value <= max;

const isAmount = (cpus: number, memoryBytes: number): boolean =>
  isWithin(cpus, CPUS_MAX) && isWithin(memoryBytes, MEMORY_BYTES_MAX);

function check(isValid: boolean, what: string): void {
  if (!isValid) throw new Error(`it sent invalid ${what}`);
}

const isDisk = ({ kind, path, freeBytes, totalBytes }: DiskUsage): boolean =>
  DISK_KIND.test(kind) && DISK_PATH.test(path) && isWithin(freeBytes, totalBytes);

function checkedDisks(disks: readonly DiskUsage[]): readonly DiskUsage[] {
  const kinds = new Set(disks.map(({ kind }) => kind));
  check(disks.length <= DISKS_MAX && kinds.size === disks.length, 'disk figures');
  check(disks.every(isDisk), 'disk figures');
  return disks;
}

/** Drops samples of tasks that are not the node's: one that was removed a moment ago is no error. */
export function checkedReport(
  { host, tasks, disks }: GetNodeUsageResponse,
  isOwnTask: (taskId: string) => boolean,
): NodeReport {
  const own = tasks.filter(({ taskId }) => isOwnTask(taskId));
  check(host === undefined || isAmount(host.cpus, host.memoryBytes), 'usage figures');
  for (const { used, cpuSeconds } of own) {
    check(isAmount(used.cpus, used.memoryBytes), 'usage figures');
    check(isWithin(cpuSeconds, Number.MAX_SAFE_INTEGER), 'usage figures');
  }
  return {
    host,
    tasks: new Map(own.map((sample) => [sample.taskId, sample])),
    disks: checkedDisks(disks),
  };
}

/** By ID, alternating CPUs and memory for each step. Both are NaN in a step without a sample. */
export function checkedSeries(
  { series }: GetNodeHistoryResponse,
  asked: ReadonlySet<string>,
  steps: number,
): ReadonlyMap<string, Float32Array> {
  const checked = new Map<string, Float32Array>();
  for (const { id, values } of series) {
    check(asked.has(id) && !checked.has(id) && values.length === steps * STEP_BYTES, 'history');
    const view = new DataView(values.buffer, values.byteOffset, values.length);
    const pairs = new Float32Array(steps * 2).fill(Number.NaN);
    for (let step = 0; step < steps; step++) {
      const cpus = view.getFloat32(step * STEP_BYTES, true);
      const memoryBytes = view.getFloat32(step * STEP_BYTES + 4, true);
      if (Number.isNaN(cpus)) continue;
      check(isAmount(cpus, memoryBytes), 'history');
      pairs[step * 2] = cpus;
      pairs[step * 2 + 1] = memoryBytes;
    }
    checked.set(id, pairs);
  }
  return checked;
}

/** The node read its clock between the two times of this manager. */
export function checkedHost(
  { nowMs, ...report }: GetNodeDisksResponse,
  askedMs: number,
  answeredMs: number,
): HostReport {
  const { disks, lowDisks, logLoss, oomKills } = report;
  check(lowDisks.length <= DISKS_MAX, 'disk figures');
  check(oomKills.length <= OOM_KILLS.reportsMax, 'out-of-memory kills');
  const times = [
    nowMs,
    report.watchdogKillMs,
    logLoss?.sinceMs ?? 0,
    ...[...lowDisks, ...oomKills].map(({ sinceMs }) => sinceMs),
    ...oomKills.map(({ lastMs }) => lastMs),
  ];
  check(
    times.every((ms) => isWithin(ms, TIME_MAX_MS)),
    'times',
  );
  const aheadMs = nowMs === 0 ? undefined : nowMs - Math.min(Math.max(nowMs, askedMs), answeredMs);
  return { ...report, disks: checkedDisks(disks), aheadMs };
}
