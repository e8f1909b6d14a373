/** One simulated worker: a real identity, a real session over mutual TLS, tasks in memory. */
import { joinCluster } from '../../src/main/cluster/ca/bootstrap.ts';
import type { KeyStore, StoredIdentity } from '../../src/main/cluster/ca/key-files.ts';
import type { SecurityContext } from '../../src/main/cluster/ca/security-context.ts';
import { Agent } from '../../src/main/orchestration/agent/agent.ts';
import { Remotes } from '../../src/main/orchestration/agent/core/remotes.ts';
import { Dependencies } from '../../src/main/orchestration/agent/dependencies.ts';
import { MemoryTasks } from '../../src/main/orchestration/agent/testing/memory-tasks.ts';
import { realEnv } from '../../src/main/env.ts';
import { silentLog } from '../../src/main/log.ts';
import { Channel } from '../../src/main/cluster/rpc/client.ts';
import { Peer } from '../../src/shared/wire/gen/types.ts';
import { SimulatedControllers } from './controllers.ts';

/** A node's identity, kept in memory. */
class MemoryKeys implements KeyStore {
  #root: string | undefined;
  #identity: StoredIdentity | undefined;
  readonly loadRoot = async (): Promise<string | undefined> => this.#root;
  readonly load = async (): Promise<StoredIdentity | undefined> => this.#identity;
  readonly saveRoot = async (rootPem: string): Promise<void> => {
    this.#root = rootPem;
  };
  readonly save = async (certificatePem: string, keyPem: string): Promise<void> => {
    this.#identity = { certificatePem, keyPem, headers: {} };
  };
}

export type FleetWorker = {
  readonly nodeId: string;
  /** How many tasks this worker currently has. */
  tasks(): number;
  stop(): Promise<void>;
};

export type FleetOptions = {
  readonly address: string;
  readonly token: string;
  readonly hostname: string;
  readonly report: 'last' | 'each';
};

/** Joins the cluster and resolves once registered. */
export async function startWorker(options: FleetOptions): Promise<FleetWorker> {
  const { address, token, hostname, report } = options;
  const { signal } = new AbortController();
  const join = { store: new MemoryKeys(), address, token, env: realEnv, log: silentLog, signal };
  const security = await joinCluster(join);
  const tasks = new MemoryTasks();
  let agent: Agent | undefined;
  const controllers = new SimulatedControllers({
    hostname,
    report,
    onStatuses: (updates) => void agent?.statuses(updates),
    onRemoved: (ids) => agent?.removed(ids),
  });
  const ready = Promise.withResolvers<void>();
  agent = new Agent({
    env: realEnv,
    log: silentLog,
    database: tasks,
    dependencies: new Dependencies(),
    controllers,
    remotes: new Remotes([Peer.create({ addr: address })]),
    joinAddress: address,
    hostname,
    tlsInfo: () => security.identity.tlsInfo,
    connect: (peer) => channelTo(peer?.addr ?? address, security),
    onRemotes: async () => undefined,
    onNode: async () => undefined,
    onRootCa: async () => undefined,
    onReady: () => ready.resolve(),
  });
  const started = agent;
  const running = started.run();
  await ready.promise;
  const stop = async (): Promise<void> => {
    started.stop();
    await running;
  };
  return { nodeId: security.identity.nodeId, tasks: () => controllers.size, stop };
}

function channelTo(address: string, security: SecurityContext): Channel {
  const { rootPem, ...identity } = security.credentials;
  return new Channel({ to: 'manager', address, rootPem, identity });
}
