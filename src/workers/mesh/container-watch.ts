/** Notices without the daemon or Docker that a task's container has ended, so that its address is free (AWAY5). */
import { existsSync } from 'node:fs';
import { readKernelFile } from '../../shared/host/files.ts';
import type { TaskAddress } from '../../shared/lanes/edge.ts';

/** Docker has to remove one container's network and start another before the address answers again. */
const POLL_MS = 200;

type Watched = {
  readonly host: string;
  /** The file that lists the processes of its cgroup. */
  readonly processes: string;
  /** Undefined once it has ended. */
  pid: number | undefined;
};

/** Empty if the process or cgroup is gone. */
const read = (path: string): string => readKernelFile(path) ?? '';

export class ContainerWatch {
  readonly #onChange: (taskId: string, hasEnded: boolean) => void;
  readonly #root: string;
  readonly #tasks = new Map<string, Watched>();
  #timer: NodeJS.Timeout | undefined;

  /** @param root the directory with `proc` and `sys` */
  constructor(onChange: (taskId: string, hasEnded: boolean) => void, root = '') {
    this.#onChange = onChange;
    this.#root = root;
  }

  /** Ignores a container whose process ID is from another namespace or host, as under Docker Desktop. */
  add(taskId: string, { host, container }: TaskAddress): void {
    if (container === undefined) return;
    const { id, pid } = container;
    const lines = read(`${this.#root}/proc/${pid}/cgroup`).split('\n');
    const line = lines.find((each) => /^\d+:(?:pids)?:/.test(each) && each.includes(id));
    if (line === undefined) return;
    const [, controller, path] = line.split(':');
    const processes = `${this.#root}/sys/fs/cgroup/${controller}${path}/cgroup.procs`;
    const before = this.#tasks.get(taskId);
    this.#tasks.set(taskId, { host, processes, pid });
    if (before !== undefined && before.pid === undefined) this.#onChange(taskId, false);
    this.#timer ??= setInterval(() => this.#poll(), POLL_MS).unref();
  }

  delete(taskId: string): void {
    this.#tasks.delete(taskId);
    if (this.#tasks.size === 0) this.close();
  }

  close(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #poll(): void {
    for (const [taskId, task] of this.#tasks) {
      const wasRunning = task.pid !== undefined;
      if (wasRunning && existsSync(`${this.#root}/proc/${task.pid}`)) continue;
      task.pid = this.#restarted(task);
      if (wasRunning !== (task.pid !== undefined)) this.#onChange(taskId, wasRunning);
    }
  }

  /** A process of the container, if `docker restart` has started it again at the same address. */
  #restarted({ host, processes }: Watched): number | undefined {
    const pid = Number.parseInt(read(processes));
    if (Number.isNaN(pid)) return undefined;
    const addresses = read(`${this.#root}/proc/${pid}/net/fib_trie`);
    return addresses.includes(`-- ${host}\n`) ? pid : undefined;
  }
}
