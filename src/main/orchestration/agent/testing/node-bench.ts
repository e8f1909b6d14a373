/** An agent with everything real but its controllers, on a disk of its own. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeTLSInfo, Peer } from '../../../../shared/wire/gen/types.ts';
import type { TestCluster } from '../../../cluster/ca/testing/identities.ts';
import { realEnv } from '../../../env.ts';
import { silentLog } from '../../../log.ts';
import { newDataKey } from '../../../cluster/raft/log/cipher.ts';
import { Role } from '../../../cluster/rpc/authorise.ts';
import { Channel } from '../../../cluster/rpc/client.ts';
import { Agent } from '../agent.ts';
import { Remotes } from '../core/remotes.ts';
import { Dependencies } from '../dependencies.ts';
import { TaskDatabase } from '../task-database.ts';
import { FakeControllers } from './fake-controllers.ts';
import { Inbox } from './scripted-manager.ts';

export type NodeBenchOptions = {
  readonly cluster: TestCluster;
  readonly nodeId: string;
  /** Addresses of managers. */
  readonly managers: readonly string[];
  readonly joinAddress?: string | undefined;
};

export class NodeBench implements AsyncDisposable {
  readonly controllers: FakeControllers;
  readonly database: TaskDatabase;
  readonly agent: Agent;
  readonly remotes: Remotes;
  readonly #directory: string;
  readonly #running: Promise<void>;
  /** What the agent told the node, as it came. */
  readonly peers = new Inbox<readonly Peer[]>();
  readonly nodes = new Inbox<Node>();
  readonly roots = new Inbox<string>();
  readonly ready = new Inbox<true>();
  /** Bounds of the delays that were drawn; each was then 0. */
  readonly delays: number[] = [];
  isUrgent = false;

  private constructor(
    directory: string,
    connect: (peer: Peer | undefined) => Channel,
    peers: Peer[],
    joinAddress: string | undefined,
  ) {
    this.#directory = directory;
    this.database = new TaskDatabase(directory, newDataKey());
    this.remotes = new Remotes(peers);
    this.controllers = new FakeControllers();
    const randBelow = (limit: number): number => {
      if (limit === 1_000_000) return realEnv.randBelow(limit); // the choice of a manager
      this.delays.push(limit);
      return 0;
    };
    this.agent = new Agent({
      env: { ...realEnv, randBelow },
      log: silentLog,
      database: this.database,
      dependencies: new Dependencies(),
      controllers: this.controllers,
      remotes: this.remotes,
      joinAddress,
      hostname: '',
      tlsInfo: () => NodeTLSInfo.create({}),
      connect,
      isUrgent: () => this.isUrgent,
      onRemotes: async (found) => this.peers.push(found),
      onNode: async (node) => this.nodes.push(node),
      onRootCa: async (pem) => this.roots.push(Buffer.from(pem).toString()),
      onReady: () => this.ready.push(true),
    });
    this.controllers.onRemoved = (ids) => this.agent.removed(ids);
    this.#running = this.agent.run();
  }

  static async start(options: NodeBenchOptions): Promise<NodeBench> {
    const { cluster, nodeId, managers, joinAddress } = options;
    const { rootPem, ...identity } = await cluster.member(nodeId, Role.WORKER);
    const directory = await mkdtemp(join(tmpdir(), 'skein-agent-'));
    const connect = (peer: Peer | undefined): Channel =>
      new Channel({ to: 'manager', address: peer?.addr ?? '', rootPem, identity });
    return new NodeBench(
      directory,
      connect,
      managers.map((addr) => Peer.create({ addr })),
      joinAddress,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.agent.stop();
    await this.#running;
    await this.database[Symbol.asyncDispose]();
    await rm(this.#directory, { recursive: true });
  }
}
