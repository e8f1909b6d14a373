/** A dispatcher and the nodes' controller on a real store over a log in memory, with a clock that the test moves. */
import { idFrom } from '../../../../shared/kit/base36.ts';
import type { Env } from '../../../../shared/kit/env.ts';
import { Random } from '../../../../shared/kit/random.ts';
import { Cluster, Config, Node, Secret, Task } from '../../../../shared/wire/gen/objects.ts';
import type { AssignmentsMessage } from '../../../../shared/wire/gen/dispatcher.ts';
import {
  NodeStatusState,
  TaskState,
  type WeightedPeer,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { silentLog } from '../../../log.ts';
import type { SecretDrivers } from '../../../base/plugins/secret-drivers.ts';
import { type MemoryLog, openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import type { Store, TaskPatch, Transaction } from '../../../cluster/store/transaction.ts';
import { Nodes } from '../../leader/nodes/nodes.ts';
import { Term } from '../../leader/testing/term.ts';
import { Dispatcher } from '../dispatcher.ts';
import { BURST } from '../pace.ts';
import { Calls, type Inbox } from './calls.ts';
import { HandTurns } from './hand-turns.ts';

export const MANAGER = 'manager';

export class Bench implements AsyncDisposable {
  readonly env: Env;
  readonly store: Store;
  readonly log: MemoryLog;
  readonly dispatcher: Dispatcher;
  readonly calls: Calls<'Dispatcher'>;
  readonly nodeCalls: Calls<'Nodes'>;
  managers: WeightedPeer[] = [{ peer: { nodeId: MANAGER, addr: '10.0.0.9:4242' }, weight: 10 }];
  /** What the clock shows at the start; more when somebody sets it. */
  clockMs = 1_700_000_000_000;
  callersWait = false;
  /** What keeps the secrets that the store has not. */
  driver: SecretDrivers['get'] = () => Promise.reject(new Error('there is no driver'));
  readonly #turns = new HandTurns();
  #term: Term | undefined;
  readonly warnings: unknown[] = [];

  private constructor(seed: bigint, holdsWindows: boolean) {
    const random = new Random(seed);
    this.env = {
      nowMs: () => this.nowMs,
      randBelow: (limit) => random.below(limit),
      newId: () => idFrom(Uint8Array.from({ length: 17 }, () => random.below(256))),
    };
    const { store, log } = openMemoryStore(this.env);
    this.store = store;
    this.log = log;
    this.dispatcher = new Dispatcher({
      store,
      env: this.env,
      log: { ...silentLog, warn: (fields) => void this.warnings.push(fields['error']) },
      ...(holdsWindows && { turns: this.#turns }),
      nodeId: MANAGER,
      managers: () => this.managers,
      secretDrivers: {
        problem: () => Promise.resolve(undefined),
        get: (secret, task) => this.driver(secret, task),
      },
    });
    this.calls = new Calls('Dispatcher', this.dispatcher.implementations);
    this.nodeCalls = new Calls('Nodes', this.dispatcher.implementations);
  }

  /** Leading, with these nodes. With `holdsWindows`, batching windows end only when the test lets time pass. */
  static async open(
    nodeIds: readonly string[] = ['n1'],
    seed = 1n,
    { holdsWindows = false } = {},
  ): Promise<Bench> {
    const bench = new Bench(seed, holdsWindows);
    await bench.write((tx) => {
      tx.clusters.create(
        Cluster.create({ id: 'cluster', rootCa: { caCert: Buffer.from('root') } }),
      );
      for (const id of nodeIds) tx.nodes.create(Node.create({ id }));
    });
    await bench.lead();
    return bench;
  }

  /** A term begins. */
  async lead(): Promise<void> {
    const { store, env } = this;
    const callersWait = (): boolean => this.callersWait;
    const turns = this.#turns;
    const term = (this.#term = new Term({ store, env, turns }));
    const nodes = new Nodes(term.leading, { nodeId: MANAGER, callersWait, turns });
    const started = term.start(nodes);
    this.dispatcher.start(nodes); // a node may register while the others are still written as unknown
    await started;
    await this.pass(0);
  }

  /** The term ends: by itself if this manager is `leading` still. */
  async stop(leading = false): Promise<void> {
    await this.dispatcher.stop(leading);
    await this.#term?.[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    // An open window would keep its timer running.
    this.#turns.pass(BURST.holdMs);
  }

  write<T>(fn: (tx: Transaction) => T): Promise<T> {
    return this.store.update(fn);
  }

  get nowMs(): number {
    return this.clockMs + this.#turns.nowMs();
  }

  /** Time passes in which the manager's thread does nothing, and hears nobody. */
  block(ms: number): void {
    this.#turns.block(ms);
  }

  /** Time passes, and what is due happens. */
  async pass(ms: number): Promise<void> {
    this.#turns.pass(ms);
    await this.write((tx) => tx.nodes.size); // what was written is committed before this resolves
    await new Promise<void>((resolve) => void setImmediate(resolve));
  }

  node(id = 'n1'): { readonly state: NodeStatusState; readonly message: string } {
    const { state, message } = this.store.view((view) => view.nodes.get(id)?.status) ?? {
      state: NodeStatusState.UNKNOWN,
      message: 'there is no such node',
    };
    return { state, message };
  }

  /** Registers a node; gives its session's id and stream, whose first message is read. */
  async register(nodeId = 'n1') {
    const stream = this.calls.open(nodeId, 'Session', { description: { hostname: nodeId } });
    const { sessionId } = await stream.next();
    return { sessionId, stream };
  }

  beat(sessionId: string, nodeId = 'n1') {
    return this.calls.ask(nodeId, 'Heartbeat', { sessionId });
  }

  assignments(sessionId: string, nodeId = 'n1'): Inbox<AssignmentsMessage> {
    return this.calls.open(nodeId, 'Assignments', { sessionId });
  }

  createTask(id: string, init: Init<Task> = {}): Promise<void> {
    const { ASSIGNED, RUNNING } = TaskState;
    const task = { id, nodeId: 'n1', desiredState: RUNNING, status: { state: ASSIGNED }, ...init };
    return this.write((tx) => tx.tasks.create(Task.create(task)));
  }

  patchTask(id: string, patch: TaskPatch): Promise<void> {
    return this.write((tx) => tx.tasks.patch(id, patch));
  }

  createSecret(id: string, driver?: { readonly name: string }): Promise<void> {
    const data = Buffer.from(driver === undefined ? id : '');
    const spec = { annotations: { name: id }, data, ...(driver && { driver }) };
    return this.write((tx) => tx.secrets.create(Secret.create({ id, spec })));
  }

  createConfig(id: string): Promise<void> {
    const spec = { annotations: { name: id }, data: Buffer.from(id) };
    return this.write((tx) => tx.configs.create(Config.create({ id, spec })));
  }
}

/** A task's spec that names secrets and configs. */
export function needing(secrets: readonly string[], configs: readonly string[]): Init<Task> {
  const value = {
    image: 'x',
    secrets: secrets.map((secretId) => ({ secretId })),
    configs: configs.map((configId) => ({ configId })),
  };
  return { spec: { runtime: { case: 'container', value } } };
}

/** A message in short: `update task/t1`, `remove secret/s1`, in its order. */
export function changesOf(message: AssignmentsMessage): string[] {
  return message.changes.map(({ assignment, action }) => {
    const item = assignment?.item;
    return `${action === 0 ? 'update' : 'remove'} ${item?.case}/${item?.value.id}`;
  });
}
