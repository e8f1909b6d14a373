/** The mesh of one node: what it is told becomes ports that are served, and connections that find a task. */
import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import type { Sender } from '../../shared/lanes/lane.ts';
import type { FromMesh, MeshPort, MeshThreadData, ToMesh } from '../../shared/lanes/mesh.ts';
import type { NamedTask } from '../../shared/lanes/names.ts';
import { RouteChanges } from '../../shared/wire/gen/routes.ts';
import { NameBook } from './core/name-book.ts';
import { type ServedPort, Ways } from './core/ways.ts';
import { Dialler } from './dial.ts';
import { NameServer } from './names.ts';
import { Nftables } from './nftables.ts';
import { PeerServer, type ShownIdentity } from './peer-server.ts';
import { type PeerIdentity, Peers } from './peers.ts';
import { PublishedPort, type PortHost, sameService } from './published-port.ts';
import { Tunnels } from './tunnels.ts';

export const MESH_LIMITS = {
  connections: 20_000,
  /** Of the descriptors that the process may have: each connection needs two, and others need some. */
  descriptorShare: 0.4,
  held: 5000,
  /** How often counters are told. */
  countPeriodMs: 5000,
} as const;

type Identity = Extract<ToMesh, { t: 'identity' }>;

/** How many connections this process can have. */
function connectionsMax(): number {
  const limits = readFileSync('/proc/self/limits', 'utf8');
  const files = Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? Infinity);
  return Math.min(MESH_LIMITS.connections, Math.floor(files * MESH_LIMITS.descriptorShare));
}

export class Mesh {
  readonly #data: MeshThreadData;
  readonly #lane: Sender<FromMesh>;
  readonly #ways = new Ways(() => this.#nodeId);
  readonly #peers = new Peers(() => this.#identity);
  readonly #dialler = new Dialler(this.#ways, this.#peers);
  readonly #nftables = new Nftables();
  readonly #names = new NameBook();
  readonly #nameServer = new NameServer(this.#names);
  readonly #tunnels = new Tunnels({
    onProblem: (tunnel, problem) => {
      const text = 'containers of other machines may not be reached';
      const fields = new Map(Object.entries({ tunnel, problem }));
      this.#lane.send({ t: 'said', level: 'warn', text, fields });
    },
  });
  #neighbours: readonly NamedTask[] = [];
  readonly #ports = new Map<string, PublishedPort>();
  readonly #served = new Map<string, ServedPort>();
  readonly #host: PortHost;
  readonly #counting = setInterval(() => this.#tellPorts(), MESH_LIMITS.countPeriodMs);
  #open = 0;
  #nodeId = '';
  #identity: PeerIdentity | undefined;
  #server: Promise<PeerServer | undefined> | undefined;
  #told = '[]';
  #telling = false;

  constructor(data: MeshThreadData, lane: Sender<FromMesh>) {
    this.#data = data;
    this.#lane = lane;
    const max = connectionsMax();
    this.#host = {
      publish: data.publish,
      dialler: this.#dialler,
      take: (client) => {
        if (this.#open >= max) return false;
        this.#open += 1;
        client.once('close', () => (this.#open -= 1));
        return true;
      },
      hasRoomToHold: () => this.#dialler.held < MESH_LIMITS.held,
      onChange: () => this.#portsChanged(),
    };
  }

  handle(messages: readonly ToMesh[]): void {
    for (const message of messages) this.#take(message);
  }

  async close(): Promise<void> {
    clearInterval(this.#counting);
    for (const port of this.#ports.values()) port.close();
    this.#dialler.end();
    this.#nameServer.close();
    this.#tunnels.close();
    this.#peers.end();
    (await this.#server)?.close();
    await this.#nftables.close();
  }

  #take(message: ToMesh): void {
    switch (message.t) {
      case 'identity':
        this.#identify(message);
        break;
      case 'wireGuardKeys':
        this.#tunnels.setKeys(message.keys);
        break;
      case 'routes':
        this.#ways.routes.merge(RouteChanges.decode(message.message));
        this.#changed();
        break;
      case 'portSource':
        this.#ways.source = message.source;
        this.#changed();
        break;
      case 'open':
        for (const task of message.tasks) this.#ways.open(task);
        this.#changed();
        break;
      case 'names':
        for (const task of message.tasks) this.#names.tell(task);
        this.#nameServer.changed();
        break;
      case 'neighbours':
        this.#neighbours = message.tasks;
        this.#othersChanged();
        break;
      case 'networks':
        this.#tunnels.merge(message.message, message.isRestored);
        this.#othersChanged();
        break;
      case 'bridge':
        void this.#bridge(message);
        break;
      case 'drain':
        for (const id of message.taskIds) this.#names.drain(id);
        for (const id of message.taskIds) this.#ways.drain(id);
        for (const id of message.taskIds) this.#dialler.leave(id);
        void this.#drained(message);
        break;
      case 'gone':
        for (const id of message.taskIds) this.#names.gone(id, performance.now());
        this.#nameServer.changed();
        for (const id of message.taskIds) this.#ways.gone(id);
        for (const id of message.taskIds) this.#dialler.leave(id);
        this.#changed();
        break;
    }
  }

  async #drained({ request, taskIds, waitMs }: Extract<ToMesh, { t: 'drain' }>): Promise<void> {
    if (waitMs > 0) await this.#dialler.answered(taskIds, waitMs);
    this.#lane.send({ t: 'drained', request });
  }

  async #bridge({ request, bridge }: Extract<ToMesh, { t: 'bridge' }>): Promise<void> {
    this.#tunnels.join(bridge.networkId, bridge.tunnel);
    this.#othersChanged();
    const problem = bridge.gateway === '' ? '' : await this.#nameServer.serve(bridge);
    this.#lane.send({ t: 'bridged', request, problem });
  }

  /** Names lead to tasks of other nodes too: those with the same engine, and those that a tunnel reaches. */
  #othersChanged(): void {
    const others = [...this.#neighbours, ...this.#tunnels.tasks()];
    this.#names.tellOthers(others, performance.now());
    this.#nameServer.changed();
  }

  /** Opens ports that are new, closes those that nobody publishes any more, and tries for who waits. */
  #changed(): void {
    const wanted = new Map<string, ServedPort>();
    if (this.#data.publish.length > 0) {
      for (const port of this.#ways.ports()) wanted.set(`${port.published}/${port.protocol}`, port);
    }
    let isChanged = false;
    for (const [key, port] of this.#ports) {
      if (wanted.has(key)) continue;
      port.close();
      this.#ports.delete(key);
      this.#served.delete(key);
      isChanged = true;
    }
    for (const [key, served] of wanted) {
      const old = this.#served.get(key);
      if (old !== undefined && sameService(old, served)) continue;
      this.#served.set(key, served);
      const port = this.#ports.get(key);
      if (port === undefined) this.#ports.set(key, new PublishedPort(served, this.#host));
      else port.update(served);
    }
    if (isChanged) this.#portsChanged();
    this.#dialler.retry();
  }

  #identify(message: Identity): void {
    const { nodeId, clusterId, certificate: cert, key, root: ca } = message;
    this.#nodeId = nodeId;
    this.#identity = { clusterId, context: createSecureContext({ cert, key, ca }) };
    this.#peers.renew();
    const shown = { clusterId, cert, key, ca };
    if (this.#server === undefined) this.#server = this.#listen(shown);
    else void this.#server.then((server) => server?.renew(shown));
  }

  /** On the port asked for, or else on any: the cluster is told which. */
  async #listen(identity: ShownIdentity): Promise<PeerServer | undefined> {
    const { host, port } = this.#data.listen;
    for (const wanted of port === 0 ? [0] : [port, 0]) {
      const server = new PeerServer({
        identity,
        isBarred: (nodeId) => this.#ways.routes.barred.has(nodeId),
        reach: (destination) => this.#dialler.here(destination),
      });
      try {
        this.#lane.send({ t: 'listening', port: await server.listen(host, wanted) });
        return server;
      } catch (error) {
        const fields = new Map([['error', String(error)]]);
        const text = 'other nodes cannot reach this node’s tasks at the usual port';
        this.#lane.send({ t: 'said', level: 'info', text, fields });
      }
    }
    this.#lane.send({ t: 'listening', port: 0 });
    return undefined;
  }

  /** Whatever happens to ports in one turn is told at once. */
  #portsChanged(): void {
    if (this.#telling) return;
    this.#telling = true;
    setImmediate(() => {
      this.#telling = false;
      this.#tellPorts();
    });
  }

  #tellPorts(): void {
    const ports: MeshPort[] = [];
    for (const { state } of this.#ports.values()) if (state !== undefined) ports.push(state);
    const text = JSON.stringify(ports);
    if (text === this.#told) return;
    this.#told = text;
    this.#lane.send({ t: 'ports', ports });
  }
}
