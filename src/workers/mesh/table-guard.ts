/**
 * Corrects the daemon's last messages while it is away (AWAY3 to AWAY5). It applies the tables that the leader pushes,
 * and withdraws this node's tasks that have ended, were replaced, or are fenced.
 */
import { resetSockets } from '../../shared/host/tcp-sockets.ts';
import type { Target } from '../../shared/lanes/edge.ts';
import {
  FOLLOWING_MS,
  type FromMesh,
  type OpenTask,
  type ToMesh,
} from '../../shared/lanes/mesh.ts';
import type { NamedTask } from '../../shared/model/networks/named-tasks.ts';
import type { PushedTables } from '../../shared/wire/gen/routes.ts';
import { ContainerWatch } from './container-watch.ts';

/** A daemon that has sent nothing for this long is away, or has no leader. */
const DAEMON_QUIET_MS = 3 * FOLLOWING_MS;

export type TableGuardOptions = {
  /** Applies messages as if the daemon had sent them. */
  readonly apply: (messages: readonly ToMesh[]) => void;
  readonly send: (message: FromMesh) => void;
  readonly onWithdrawn: (taskId: string) => void;
  readonly onResetError: (error: unknown) => void;
};

export class TableGuard {
  readonly #options: TableGuardOptions;
  readonly #open = new Map<string, OpenTask>();
  readonly #named = new Map<string, NamedTask>();
  readonly #ended = new Set<string>();
  /** The leader never takes back an order to stop, so a task stays here until it is gone. */
  readonly #unwanted = new Set<string>();
  readonly #containers = new ContainerWatch((taskId, hasEnded) => {
    if (hasEnded) this.#ended.add(taskId);
    else this.#ended.delete(taskId);
    this.#revise([taskId]);
  });
  #sidelined: readonly string[] = [];
  #targets: readonly Target[] = [];
  #daemonMs = -Infinity;

  constructor(options: TableGuardOptions) {
    this.#options = options;
  }

  /** Records a message of the daemon, and returns it with the withdrawn tasks left out. */
  fromDaemon(message: ToMesh): ToMesh {
    if (['following', 'routes', 'networks'].includes(message.t)) this.#daemonMs = performance.now();
    if (message.t === 'sidelined') this.#sidelined = message.taskIds;
    if (message.t === 'targets') this.#targets = message.targets;
    if (message.t === 'names') for (const task of message.tasks) this.#named.set(task.taskId, task);
    if (message.t === 'open') for (const task of message.tasks) this.#add(task);
    if (message.t === 'gone') for (const id of message.taskIds) this.#forget(id);
    if (message.t === 'unwanted') this.#withdraw(message.taskIds);
    return this.#corrected(message);
  }

  /** Refuses, and returns false, while the daemon follows a leader: the sender may no longer be one. */
  fromLeader(tables: PushedTables): boolean {
    if (performance.now() - this.#daemonMs < DAEMON_QUIET_MS) return false;
    const { routes, networks, replacedTaskIds, fencedTaskIds } = tables;
    this.#withdraw(fencedTaskIds);
    this.#resetConnections(new Set(fencedTaskIds).difference(this.#ended));
    if (routes.length === 0) return true;
    this.#options.apply([
      { t: 'routes', message: routes },
      { t: 'networks', message: networks, isRestored: false },
    ]);
    this.#options.send({ t: 'pushed', tables });
    this.#withdraw(replacedTaskIds);
    return true;
  }

  close(): void {
    this.#containers.close();
  }

  #add(task: OpenTask): void {
    this.#open.set(task.taskId, task);
    if (task.address !== undefined) this.#containers.add(task.taskId, task.address);
  }

  #forget(taskId: string): void {
    for (const known of [this.#open, this.#named, this.#ended, this.#unwanted, this.#containers])
      known.delete(taskId);
  }

  #withdrawn(): ReadonlySet<string> {
    return this.#ended.union(this.#unwanted);
  }

  #withdraw(taskIds: readonly string[]): void {
    const added = taskIds.filter((id) => !this.#unwanted.has(id));
    for (const id of added) this.#unwanted.add(id);
    if (added.length === 0) return;
    this.#options.send({ t: 'unwanted', taskIds: added });
    this.#revise(added);
  }

  #revise(taskIds: readonly string[]): void {
    const messages: ToMesh[] = [
      { t: 'sidelined', taskIds: this.#sidelined },
      { t: 'names', tasks: taskIds.flatMap((id) => this.#named.get(id) ?? []) },
    ];
    if (this.#targets.length > 0) messages.push({ t: 'targets', targets: this.#targets });
    this.#options.apply(messages.map((message) => this.#corrected(message)));
    const withdrawn = this.#withdrawn();
    this.#options.send({ t: 'withdrawn', taskIds: [...withdrawn] });
    for (const id of taskIds) if (withdrawn.has(id)) this.#options.onWithdrawn(id);
  }

  #corrected(message: ToMesh): ToMesh {
    if (this.#ended.size + this.#unwanted.size === 0) return message;
    const withdrawn = this.#withdrawn();
    if (message.t === 'sidelined')
      return { ...message, taskIds: [...message.taskIds, ...withdrawn] };
    if (message.t === 'targets')
      return {
        ...message,
        targets: message.targets.filter(({ taskId }) => !withdrawn.has(taskId)),
      };
    if (message.t !== 'names') return message;
    const tasks = message.tasks.map((task) =>
      withdrawn.has(task.taskId) ? { ...task, isHealthy: false, isStarting: false } : task,
    );
    return { ...message, tasks };
  }

  /** Through the kernel, which also has the connections of the edge thread and of an older traffic process. */
  #resetConnections(taskIds: ReadonlySet<string>): void {
    const tasks = [...taskIds].flatMap((id) => this.#open.get(id) ?? []);
    const ports = tasks.flatMap((task) => task.startingPorts ?? task.ports);
    const endpoints = new Set(
      [
        ...ports,
        ...ports.flatMap(({ returnPath, port }) => (returnPath ? { ...returnPath, port } : [])),
        ...this.#targets.filter(({ taskId }) => taskIds.has(taskId)),
      ].map(({ host, port }) => `${host} ${port}`),
    );
    if (endpoints.size === 0) return;
    resetSockets(undefined, ({ remoteAddress, remotePort }) =>
      endpoints.has(`${remoteAddress} ${remotePort}`),
    ).catch(this.#options.onResetError);
  }
}
