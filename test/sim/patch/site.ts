/** A layout that runs: the real leader and its services, the servers, and the stacks as the real client deploys them. */
import assert from 'node:assert/strict';
import { implement, type Implementation } from '../../../src/main/cluster/rpc/service.ts';
import { listConditions } from '../../../src/main/status/problems/conditions/list.ts';
import type { Clock, Cluster } from '../../../src/shared/client/cluster.ts';
import { deployStack } from '../../../src/shared/client/deploy/library.ts';
import { stopService } from '../../../src/shared/client/operator.ts';
import { clusterOverCalls } from '../../../src/shared/client/over-calls.ts';
import { isFailoverReady } from '../../../src/shared/model/data/volume-failover.ts';
import { completeCopiesOf } from '../../../src/shared/model/data/volume-moves.ts';
import { Code, RpcError } from '../../../src/shared/rpc/errors.ts';
import { ListDnsHostsResponse, WithdrawDnsNodeResponse } from '../../../src/shared/wire/gen/dns.ts';
import { Network } from '../../../src/shared/wire/gen/objects.ts';
import { StatusResponse } from '../../../src/shared/wire/gen/operations.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { ManagerStatus, NodeRole } from '../../../src/shared/wire/gen/types.ts';
import type { Listen } from '../trace.ts';
import type { Container, SimulatedEngine } from '../volumes/engine.ts';
import { BackupTarget } from '../volumes/life/backups.ts';
import { Manager } from '../volumes/life/manager.ts';
import { Writes } from '../volumes/life/writes.ts';
import { MovingCluster } from '../volumes/moving-cluster.ts';
import type { World } from '../world.ts';
import {
  desiredStack,
  type Layout,
  pathOf,
  type ServiceLayout,
  type StackLayout,
  type VolumeLayout,
} from './layout.ts';
import type { Caller } from './machine.ts';
import { Server } from './server.ts';
import { virtualTimers } from './timers.ts';
import { PREVIEWS } from '../../../src/main/workloads/previews/stored.ts';
import { Preview, PreviewRecord } from '../../../src/shared/wire/gen/previews.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;
const ELECTION_MS = 2000;

/** Its keys are replaced by the names in the cluster. */
function named(stack: string, service: ServiceLayout): ServiceLayout {
  const full = (key: string): string => `${stack}_${key}`;
  const { volumes = [], dependsOn = [], beside } = service;
  return {
    ...service,
    volumes: volumes.map(full),
    dependsOn: dependsOn.map(full),
    ...(beside && { beside: full(beside) }),
  };
}

const memberOf = ({ id }: Server) => ({ nodeId: id, raftId: BigInt(id.slice(1)) });

export class Site implements Disposable {
  readonly layout: Layout;
  readonly world: World;
  readonly cluster: MovingCluster;
  readonly manager: Manager;
  readonly servers: readonly Server[];
  readonly managers: readonly Server[];
  /** These two are by name. */
  readonly services = new Map<string, ServiceLayout>();
  readonly volumes = new Map<string, VolumeLayout>();
  leaderId: string | undefined = 'n1';
  /** Whether containers take their grace period to stop, and copies are slow. */
  isBusy = false;
  /** Whether a container of this service exits after its start. */
  crashes: (service: string, server: Server) => boolean = () => false;
  readonly #timers: Disposable;

  constructor(layout: Layout, seed = 1n, listen?: Listen) {
    this.layout = layout;
    const cluster = (this.cluster = new MovingCluster(seed, layout.servers.length, listen));
    this.world = cluster.world;
    this.#timers = virtualTimers(this.world);
    this.manager = new Manager(cluster, new BackupTarget(cluster, new Writes()), this.#services());
    this.servers = layout.servers.map(
      (each, at) => new Server(this, cluster.runner(`n${at + 1}`), each),
    );
    this.managers = this.servers.slice(0, layout.managers ?? 3);
    cluster.stage.leader().memberOf = (id) =>
      this.managers.includes(this.server(id)) ? ManagerStatus.create() : undefined;
    const checkData = cluster.onStart;
    cluster.onStart = (engine, container) => {
      this.#start(engine, container);
      checkData(engine, container);
    };
    for (const [name, { services, volumes = {}, hasCopies }] of Object.entries(layout.stacks)) {
      for (const [key, each] of Object.entries(services))
        this.services.set(`${name}_${key}`, named(name, each));
      for (const [key, each] of Object.entries(volumes))
        this.volumes.set(`${name}_${key}`, { ...(hasCopies && { failover: 'manual' }), ...each });
    }
    for (const [name, { path }] of this.services)
      for (const id of path?.servers ?? []) this.server(id).paths.add(pathOf(name));
  }

  [Symbol.dispose](): void {
    this.cluster.stage.end();
    this.manager.close();
    this.#timers[Symbol.dispose]();
  }

  server(id: string): Server {
    return this.servers.find((each) => each.id === id) ?? assert.fail(`no server ${id}`);
  }

  service(name: string): ServiceLayout {
    return this.services.get(name) ?? assert.fail(`no service ${name}`);
  }

  availabilityOf({ id }: Server): NodeSpecAvailability | undefined {
    return this.cluster.stage.store.view((view) => view.nodes.get(id)?.spec.availability);
  }

  homeOf(volume: string): string | undefined {
    return this.cluster.records(volume)[0]?.home?.nodeId;
  }

  isProtected(volume: string): boolean {
    return this.cluster.records(volume).some(isFailoverReady);
  }

  /** Resolves when every stack runs, and has its standbys. */
  async open(): Promise<this> {
    const { cluster } = this;
    await cluster.launch();
    await cluster.write((tx) => {
      const spec = { annotations: { name: 'host' }, driverConfig: { name: 'host' } };
      tx.networks.create(Network.create({ id: 'host-id', spec }));
      for (const { id } of this.managers)
        tx.nodes.update({ ...(tx.nodes.get(id) ?? assert.fail()), role: NodeRole.MANAGER });
    });
    await this.manager.load();
    for (const server of this.servers) server.start();
    for (const [name, stack] of Object.entries(this.layout.stacks)) await this.#deploy(name, stack);
    await this.#setAvailability(({ availability }) => availability);
    await cluster.pass(10);
    this.isBusy = true;
    return this;
  }

  /** Lets the containers that are stopping finish. The next ones stop at once. */
  untilIdle(): Promise<void> {
    this.isBusy = false;
    return this.cluster.until('no container is stopping', () =>
      this.servers.every(({ engine }) => engine.running.every(({ isBusy }) => !isBusy)),
    );
  }

  /** As the command waits for each host before its plan. */
  untilUp(): Promise<void> {
    return this.cluster.until(
      'the servers are up',
      () =>
        this.servers.every(({ isUp, machine }) => isUp && machine.job !== undefined) &&
        this.leaderId !== undefined,
    );
  }

  /** Follows the loss or return of a server. */
  elect(): void {
    const { stage } = this.cluster;
    const electable = (): Server | undefined => {
      const up = this.managers.filter(({ isUp }) => isUp);
      return 2 * up.length > this.managers.length ? up[0] : undefined;
    };
    if (this.leaderId !== undefined && electable() && this.server(this.leaderId).isUp) return;
    this.leaderId = undefined;
    stage.end();
    this.world.after(ELECTION_MS, () => {
      if (this.leaderId !== undefined) return;
      this.leaderId = electable()?.id;
      if (this.leaderId !== undefined) stage.begin();
    });
  }

  /** A client whose calls and pauses go through `call`. */
  connect(call: Caller): Cluster {
    const { signal } = new AbortController();
    const send = async (path: string, request: Uint8Array): Promise<Uint8Array[]> => {
      if (this.leaderId === undefined) throw new RpcError(Code.UNAVAILABLE, 'there is no leader');
      const responses: Uint8Array[] = [];
      const write = async (bytes: Uint8Array): Promise<void> => void responses.push(bytes);
      await this.manager.call({ path, request, metadata: [], signal, write });
      return responses;
    };
    const clock: Clock = {
      nowMs: this.world.time.nowMs,
      sleep: async (ms, aborted) => {
        await this.world.pause(ms);
        aborted?.throwIfAborted();
      },
    };
    return clusterOverCalls(
      {
        async *call(path, request) {
          yield* await call(path.replace(/.*\//, ''), () => send(path, request));
        },
      },
      clock,
    );
  }

  async #setAvailability(wanted: (server: Server) => NodeSpecAvailability): Promise<void> {
    for (const server of this.servers) {
      const availability = server.availability === DRAIN ? DRAIN : wanted(server);
      if (availability !== this.availabilityOf(server))
        await this.cluster.setNode(server.id, { availability });
    }
  }

  async #deploy(name: string, stack: StackLayout): Promise<void> {
    const { cluster } = this;
    const { client } = this.manager;
    const { home, standby } = stack;
    const allow = (...ids: readonly (string | undefined)[]): Promise<void> =>
      this.#setAvailability(({ id }) =>
        ids.includes(id) || ids.includes(undefined) ? ACTIVE : PAUSE,
      );
    await allow(home);
    const options = { author: 'user', timeoutMs: 120_000, acceptsDangers: true };
    await cluster.during(deployStack(client, desiredStack(name, stack), options));
    if (stack.isPreview)
      await cluster.write((tx) => PREVIEWS.create(tx, name, PreviewRecord.create({ stack: name })));
    await allow(home, standby);
    for (const [key, { life }] of Object.entries(stack.services)) {
      const id = cluster.service(`${name}_${key}`)?.id ?? assert.fail();
      if (life === 'stopped') await cluster.during(stopService(client, id, options));
    }
    for (const [volume, { failover }] of this.volumes) {
      if (!volume.startsWith(`${name}_`) || failover === undefined) continue;
      await this.#untilCopied(volume, failover);
    }
  }

  /** Constraints may leave a volume without a standby, or without a failover. */
  async #untilCopied(volume: string, failover: VolumeLayout['failover']): Promise<void> {
    const isCopied = (): boolean =>
      failover === 'auto'
        ? this.isProtected(volume)
        : this.cluster.records(volume).some((record) => completeCopiesOf(record).length > 0);
    for (let seconds = 0; seconds < 90 && !isCopied(); seconds += 2) await this.cluster.pass(2);
  }

  #start(engine: SimulatedEngine, container: Container): void {
    const { name } = container.task.serviceAnnotations;
    const { life, volumes = [] } = this.service(name);
    // The simulation of volumes checks what a failover may lose.
    for (const volume of volumes.filter((each) => this.cluster.record(each).failedOver))
      this.cluster.accept(volume, () => true);
    const soon = (end: () => void): void =>
      void this.world.after(300, () => container.isRunning && end());
    if (life === 'migration') soon(() => engine.complete(container));
    else if (this.crashes(name, this.server(engine.id))) soon(() => engine.crash(container));
  }

  #status(): StatusResponse {
    const leader = this.server(this.leaderId ?? '');
    const reportOf = (server: Server) => ({
      ...memberOf(server),
      leader: memberOf(leader).raftId,
      lastIndex: 1,
    });
    const peers = this.managers
      .filter((each) => each !== leader)
      .map((each) => ({ member: memberOf(each), manager: each.isUp ? reportOf(each) : undefined }));
    return StatusResponse.create({ manager: reportOf(leader), peers });
  }

  /** The cluster has no routes, no ports of the mesh and no managed DNS records. */
  #services(): readonly Implementation[] {
    const { store, nowMs } = this.cluster.stage;
    const tracked = { problems: async () => ({ found: [] }), isStale: false };
    const { turns } = this.world.time;
    return [
      implement('Operations', { Status: () => this.#status() }),
      implement('Problems', {
        ListServiceConditions: (request) =>
          listConditions({ store, nowMs, turns, call: this.manager.call }, request, tracked),
      }),
      implement('Previews', {
        ListPreviews: () => ({
          previews: store.view((view) =>
            PREVIEWS.all(view).map(({ value }) => Preview.create(value)),
          ),
        }),
      }),
      implement('Dns', {
        ListHosts: () => ListDnsHostsResponse.create(),
        WithdrawNode: () => WithdrawDnsNodeResponse.create(),
      }),
    ];
  }
}
