/** Reads CPU time and memory from the kernel's files: of the host, a cgroup (version 1 or 2), or a session. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { readKernelFile } from '../../../shared/host/files.ts';
import { oomKillsIn } from '../../../shared/host/oom-kills.ts';

/** Each returns undefined when its files are gone. */
export type Gauges = {
  readonly cpuSeconds: () => number | undefined;
  readonly memoryBytes: () => number | undefined;
  /** How many processes the kernel has killed for lack of memory, at a limit or because the host had none left. */
  readonly oomKills?: (() => number | undefined) | undefined;
};

/** USER_HZ, the same on all architectures that Node.js runs on. */
const TICKS_PER_SECOND = 100;
const KIB = 1024;
/** One list of the host's processes serves all tasks of a round of samples. */
const PROCESS_LIST_MS = 200;

/** Positions among the fields of `/proc/PID/stat` that follow the name. */
const STAT = { session: 3, times: 11 } as const;

function numberIn(text: string | undefined, pattern: RegExp, unit = 1): number | undefined {
  const digits = text === undefined ? undefined : pattern.exec(text)?.[1];
  return digits === undefined ? undefined : Number(digits) * unit;
}

const WHOLE = /^(\d+)/;

const less = (total: number | undefined, part: number | undefined): number | undefined =>
  total === undefined || part === undefined ? undefined : Math.max(0, total - part);

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

const CGROUP = {
  1: (path: string): Gauges => ({
    cpuSeconds: () => numberIn(readKernelFile(`${path}/cpuacct.usage`), WHOLE, 1e-9),
    memoryBytes: () =>
      less(
        numberIn(readKernelFile(`${path}/memory.usage_in_bytes`), WHOLE),
        numberIn(readKernelFile(`${path}/memory.stat`), /^total_inactive_file (\d+)/m),
      ),
    oomKills: () => oomKillsIn(`${path}/memory.oom_control`),
  }),
  2: (path: string): Gauges => ({
    cpuSeconds: () => numberIn(readKernelFile(`${path}/cpu.stat`), /^usage_usec (\d+)/m, 1e-6),
    memoryBytes: () =>
      less(
        numberIn(readKernelFile(`${path}/memory.current`), WHOLE),
        numberIn(readKernelFile(`${path}/memory.stat`), /^inactive_file (\d+)/m),
      ),
    oomKills: () => oomKillsIn(`${path}/memory.events`),
  }),
} as const;

type Process = { readonly pid: string; readonly session: number; readonly ticks: number };

export class Kernel {
  readonly #proc: string;
  #sessions: { readonly atMs: number; readonly all: Map<number, Process[]> } | undefined;

  constructor(proc = '/proc') {
    this.#proc = proc;
  }

  /** Time that the CPUs were idle, waited for I/O or were taken by a hypervisor does not count. */
  readonly host: Gauges = {
    cpuSeconds: () => {
      const fields = /^cpu +(\d+) (\d+) (\d+) \d+ \d+ (\d+) (\d+)/.exec(this.#read('stat') ?? '');
      return fields === null ? undefined : sum(fields.slice(1).map(Number)) / TICKS_PER_SECOND;
    },
    memoryBytes: () => {
      const text = this.#read('meminfo');
      return less(
        numberIn(text, /^MemTotal: +(\d+)/m, KIB),
        numberIn(text, /^MemAvailable: +(\d+)/m, KIB),
      );
    },
    oomKills: () => oomKillsIn(`${this.#proc}/vmstat`),
  };

  /**
   * The gauges that can be read of the cgroup that has `id` in its name and holds this process. The name proves
   * that the process ID means the same here as to the engine. The process may be in a group below it.
   */
  cgroup(pid: number, id: string): Partial<Gauges> {
    const mounts = (this.#read('self/mounts') ?? '').split('\n').map((line) => line.split(' '));
    const groups = (this.#read(`${pid}/cgroup`) ?? '').split('\n').flatMap((line) => {
      const [, controllers = '', ...rest] = line.split(':');
      const names = rest.join(':').split('/');
      const own = names.slice(0, names.findIndex((name) => name.includes(id)) + 1);
      // `..` leads out of this process's cgroup namespace.
      if (own.length === 0 || own.includes('..')) return [];
      const [controller = ''] = controllers.split(',');
      return mounts
        .filter(([, , type, options = '']) =>
          controller === ''
            ? type === 'cgroup2'
            : type === 'cgroup' && options.split(',').includes(controller),
        )
        .map(([, path = '']) => CGROUP[controller === '' ? 2 : 1](join(path, ...own)));
    });
    const cpu = groups.find(({ cpuSeconds }) => cpuSeconds() !== undefined);
    const memory = groups.find(({ memoryBytes }) => memoryBytes() !== undefined);
    return {
      ...(cpu && { cpuSeconds: cpu.cpuSeconds }),
      ...(memory && { memoryBytes: memory.memoryBytes, oomKills: memory.oomKills }),
    };
  }

  /** The processes of the session that `pid` leads. Memory is their resident sets, so shared pages count for each. */
  session(pid: number): Gauges {
    const total = (valueOf: (process: Process) => number): number | undefined => {
      const members = this.#members(pid);
      return members && sum(members.map(valueOf));
    };
    return {
      cpuSeconds: () => total(({ ticks }) => ticks / TICKS_PER_SECOND),
      memoryBytes: () =>
        total((each) => numberIn(this.#read(`${each.pid}/status`), /^VmRSS:\s+(\d+)/m, KIB) ?? 0),
    };
  }

  #members(session: number): readonly Process[] | undefined {
    if (this.#sessions === undefined || performance.now() - this.#sessions.atMs > PROCESS_LIST_MS) {
      const pids = readdirSync(this.#proc).filter((name) => /^\d+$/.test(name));
      const processes = pids.flatMap((pid) => this.#process(pid) ?? []);
      const all = Map.groupBy(processes, (each) => each.session);
      this.#sessions = { atMs: performance.now(), all };
    }
    return this.#sessions.all.get(session);
  }

  #process(pid: string): Process | undefined {
    const text = this.#read(`${pid}/stat`);
    if (text === undefined) return undefined;
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    // User and system time, of the process and of the children that it has waited for.
    const ticks = sum(fields.slice(STAT.times, STAT.times + 4).map(Number));
    return { pid, session: Number(fields[STAT.session]), ticks };
  }

  #read(path: string): string | undefined {
    return readKernelFile(`${this.#proc}/${path}`);
  }
}
