/** The memory and CPU time of groups of processes, from /proc. */
import { readdirSync, readFileSync } from 'node:fs';

/** A process or thread can exit between the listing and the read, and then counts as empty. */
function unlessExited<T>(read: () => T, empty: T): T {
  try {
    return read();
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    if (code === 'ENOENT' || code === 'ESRCH') return empty;
    throw error;
  }
}

const readProc = (path: string): string =>
  unlessExited(() => readFileSync(`/proc/${path}`, 'utf8'), '');

export type Process = { readonly pid: number; readonly parent: number };

/** Parses /proc/PID/stat, in which the name can contain spaces and parentheses. */
export function parseStat(stat: string): Process {
  const end = stat.lastIndexOf(')');
  return {
    pid: Number.parseInt(stat, 10),
    parent: Number(stat.slice(end + 2).split(' ')[1]),
  };
}

export function allProcesses(): Process[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((pid) => readProc(`${pid}/stat`))
    .filter((stat) => stat !== '')
    .map(parseStat);
}

export function withDescendants(root: number, processes: readonly Process[]): number[] {
  const children = Map.groupBy(processes, ({ parent }) => parent);
  const found = new Set([root]);
  for (const each of found) for (const { pid } of children.get(each) ?? []) found.add(pid);
  return [...found];
}

/** In MiB: the proportional set size, and the memory that no file backs. */
export type Memory = { readonly pss: number; readonly private: number };

/** Parses /proc/PID/smaps_rollup. */
export function parseMemory(rollup: string): Memory {
  const mebibytes = (pattern: RegExp): number => Number(pattern.exec(rollup)?.[1] ?? 0) / 1024;
  return { pss: mebibytes(/^Pss:\s+(\d+) kB$/m), private: mebibytes(/^Anonymous:\s+(\d+) kB$/m) };
}

export function totalMemory(pids: readonly number[]): Memory {
  const all = pids.map((pid) => parseMemory(readProc(`${pid}/smaps_rollup`)));
  const sum = (kind: keyof Memory): number => all.reduce((total, each) => total + each[kind], 0);
  return { pss: sum('pss'), private: sum('private') };
}

/** Nanoseconds on a CPU by thread ID. The 10 ms ticks of /proc/PID/stat are too coarse for an idle process. */
export type ThreadTimes = ReadonlyMap<string, number>;

function readThreads(pids: readonly number[], file: string): Map<string, string> {
  const texts = new Map<string, string>();
  for (const pid of pids) {
    for (const thread of unlessExited(() => readdirSync(`/proc/${pid}/task`), [])) {
      const text = readProc(`${pid}/task/${thread}/${file}`);
      if (text !== '') texts.set(thread, text);
    }
  }
  return texts;
}

export function threadTimes(pids: readonly number[]): ThreadTimes {
  const texts = [...readThreads(pids, 'schedstat')];
  return new Map(texts.map(([thread, text]) => [thread, Number.parseInt(text, 10)]));
}

/** CPU time between two readings. A thread that exited in between is not counted. */
export function cpuMsBetween(before: ThreadTimes, after: ThreadTimes): number {
  let ns = 0;
  for (const [thread, time] of after) ns += time - (before.get(thread) ?? 0);
  return ns / 1e6;
}

/** The CPU time of these processes' exited children, with a resolution of 10 ms. */
export function endedProgramsMs(pids: readonly number[]): number {
  return pids
    .map((pid) => readProc(`${pid}/stat`))
    .flatMap((stat) =>
      stat
        .slice(stat.lastIndexOf(')') + 2)
        .split(' ')
        .slice(13, 15),
    )
    .reduce((sum, ticks) => sum + 10 * Number(ticks), 0);
}

/** The text of /proc/PID/task/TID/status by thread ID. */
export type ThreadStatuses = ReadonlyMap<string, string>;

export const threadStatuses = (pids: readonly number[]): ThreadStatuses =>
  readThreads(pids, 'status');

const sleepsOf = (status = ''): number =>
  Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1] ?? 0);

/** How often threads went to sleep between two readings, summed by their names. */
export function wakeUpsBetween(before: ThreadStatuses, after: ThreadStatuses): Map<string, number> {
  const counts = new Map<string, number>();
  for (const [thread, status] of after) {
    const name = /^Name:\s+(.*)/.exec(status)?.[1] ?? '';
    counts.set(name, (counts.get(name) ?? 0) + sleepsOf(status) - sleepsOf(before.get(thread)));
  }
  return counts;
}
