/** What a leader runs for its nodes, real but for the log: dispatcher, log broker and a listener. */
import { Cluster, Node, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TestCluster } from '../../../cluster/ca/testing/identities.ts';
import { Dispatcher } from '../../dispatcher/dispatcher.ts';
import { secretDrivers } from '../../../base/plugins/secret-drivers.ts';
import { realEnv } from '../../../env.ts';
import { silentLog } from '../../../log.ts';
import { REAL_TURNS } from '../../../base/kit/turns.ts';
import { Nodes } from '../../leader/nodes/nodes.ts';
import { Term } from '../../leader/testing/term.ts';
import { LogBroker } from '../../../workloads/telemetry/logbroker/service.ts';
import { Role } from '../../../cluster/rpc/authorise.ts';
import { type Listener, listenTcp } from '../../../cluster/rpc/listener.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';

const { ASSIGNED, RUNNING } = TaskState;

/** Moves the leader's clocks ahead of the real ones. */
export type Clock = { aheadMs: number };

export class Leader implements AsyncDisposable {
  readonly store: Store;
  readonly dispatcher: Dispatcher;
  readonly broker: LogBroker;
  readonly listener: Listener;
  readonly clock: Clock;
  #term: Term | undefined;

  private constructor(
    parts: Pick<Leader, 'dispatcher' | 'broker' | 'listener' | 'store' | 'clock'>,
  ) {
    this.store = parts.store;
    this.dispatcher = parts.dispatcher;
    this.broker = parts.broker;
    this.listener = parts.listener;
    this.clock = parts.clock;
  }

  static async start(cluster: TestCluster, nodeIds: readonly string[]): Promise<Leader> {
    const { store } = openMemoryStore(realEnv);
    await store.update((tx) => {
      tx.clusters.create(Cluster.create({ id: 'cluster' }));
      for (const id of nodeIds) tx.nodes.create(Node.create({ id }));
    });
    let address = '';
    const clock: Clock = { aheadMs: 0 };
    const dispatcher = new Dispatcher({
      secretDrivers: secretDrivers([]),
      store,
      env: realEnv,
      log: silentLog,
      nodeId: 'm1',
      managers: () => [{ peer: { nodeId: 'm1', addr: address }, weight: 10 }],
    });
    const broker = new LogBroker(store, realEnv);
    broker.start();
    const listener = await listenTcp({
      host: '127.0.0.1',
      port: 0,
      credentials: await cluster.member('m1', Role.MANAGER),
      policy: { organization: cluster.organization, isRemoved: () => false },
      services: [...dispatcher.implementations, ...broker.implementations],
      log: silentLog,
    });
    ({ address } = listener);
    const leader = new Leader({ store, dispatcher, broker, listener, clock });
    await leader.lead();
    return leader;
  }

  /** A term begins. */
  async lead(): Promise<void> {
    const { store, clock } = this;
    const env = { ...realEnv, nowMs: () => Date.now() + clock.aheadMs };
    const turns = { ...REAL_TURNS, nowMs: () => performance.now() + clock.aheadMs };
    const term = (this.#term = new Term({ store, env, turns }));
    const nodes = new Nodes(term.leading, { nodeId: 'm1', callersWait: () => false, turns });
    await term.start(nodes);
    this.dispatcher.start(nodes);
  }

  /** The term ends: by itself if this manager is `leading` still. */
  async stop(leading: boolean): Promise<void> {
    await this.dispatcher.stop(leading);
    await this.#term?.[Symbol.asyncDispose]();
  }

  /** Resolves once a commit makes it so. */
  async until(holds: (view: View) => boolean): Promise<void> {
    while (!this.store.view(holds)) {
      await new Promise<void>((resolve) => {
        const end = this.store.watch(() => {
          end();
          resolve();
        });
      });
    }
  }

  createTask(id: string, nodeId: string): Promise<void> {
    const task = {
      id,
      nodeId,
      serviceId: 'web',
      desiredState: RUNNING,
      status: { state: ASSIGNED },
    };
    return this.store.update((tx) => tx.tasks.create(Task.create(task)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop(true);
    this.broker.stop();
    await this.listener.stop(60_000);
  }
}
