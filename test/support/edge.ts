/** An edge without its thread, beside the mesh of a second node. It serves one service, `s`, as shop.test. */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server as HttpServer } from 'node:http';
import type { Server, Socket } from 'node:net';
import { compareSync } from 'bcryptjs';
import type { PasswordCalls } from '../../src/shared/lanes/passwords.ts';
import type { TestCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import { Caller, Responder, threadStopped } from '../../src/shared/lanes/calls.ts';
import type { LogMessage } from '../../src/shared/lanes/common.ts';
import type { FromEdge, EdgeCalls, ToEdge, ToGateway } from '../../src/shared/lanes/edge.ts';
import type { HandoverData } from '../../src/shared/lanes/handover.ts';
import { EdgeRoute, EdgeUpdate } from '../../src/shared/wire/gen/edge.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import { Edge } from '../../src/workers/edge/edge.ts';
import { type EdgeLimits, edgeLimits } from '../../src/workers/edge/limits.ts';
import { HttpsClient, type Site, type VERSIONS } from './https-client.ts';
import { TestMesh, TIMEOUT_MS } from './mesh.ts';
import { until } from './until.ts';
import { fallbackCertificate } from '../../src/main/base/x509/sites.ts';
import type { HostLimits } from '../../src/shared/host/peers/port-limits.ts';

/** Where the tasks run. */
export const PLACES = ['this node', 'another node'] as const;

export type TestEdgeOptions = {
  readonly place?: (typeof PLACES)[number];
  readonly route?: Init<EdgeRoute>;
  readonly limits?: Partial<EdgeLimits>;
  readonly peerLimits?: Partial<HostLimits>;
  readonly httpPort?: number;
  readonly handover?: HandoverData;
  readonly peerHandover?: HandoverData;
};

export class TestEdge implements AsyncDisposable {
  readonly received: (FromEdge | LogMessage)[] = [];
  readonly peer: TestMesh;
  readonly #edge: Edge;
  readonly #calls = new Caller<EdgeCalls>(
    { send: (message) => (this.#edge.handle([message]), true) },
    () => threadStopped('edge'),
  );
  readonly #checks = new Responder<PasswordCalls>(
    { send: (message) => (this.#edge.handle([message]), true) },
    { verify: ({ password, hash }) => ({ matches: compareSync(password, hash), cpuMs: 0 }) },
  );
  readonly #finished = new Set<string>();
  readonly #options: TestEdgeOptions;
  readonly #cleanup = new DisposableStack();
  site: Site = { host: 'shop.test', port: 0, ca: '' };

  private constructor(options: TestEdgeOptions) {
    const host = '127.0.0.1';
    this.#options = options;
    this.peer = new TestMesh([], options.peerLimits, options.peerHandover);
    this.#edge = new Edge(
      {
        http: [{ host, port: options.httpPort ?? 0 }],
        https: [{ host, port: 0 }],
        handover: options.handover,
        fallback: fallbackCertificate(Date.now()),
      },
      (message) => {
        if (message.t === 'reply') this.#calls.receive(message);
        if (message.t === 'call') this.#checks.receive(message);
        return this.received.push(message) > 0;
      },
      { ...edgeLimits(), ...options.limits },
    );
  }

  static async start(cluster: TestCluster, options: TestEdgeOptions = {}): Promise<TestEdge> {
    const edge = new TestEdge(options);
    await edge.#start(cluster);
    return edge;
  }

  get listeners() {
    return this.received.findLast((message) => message.t === 'listeners')?.listeners ?? [];
  }

  port(scheme: 'http' | 'https'): Promise<number> {
    return until(
      `the ${scheme} listener is open`,
      TIMEOUT_MS,
      () => this.listeners.find((each) => each.scheme === scheme && each.error === '')?.port,
    );
  }

  handle(message: ToEdge): void {
    this.#edge.handle([message]);
  }

  update(update: Init<EdgeUpdate>): void {
    this.#edge.handle([{ t: 'update', message: EdgeUpdate.encode(EdgeUpdate.create(update)) }]);
  }

  client(version: (typeof VERSIONS)[number], host = this.site.host): HttpsClient {
    return this.#cleanup.use(new HttpsClient({ ...this.site, host }, version));
  }

  /** Starts the server, and closes it at the end. */
  async listen(server: Server): Promise<number> {
    server.on('connection', (socket: Socket) => this.#cleanup.defer(() => void socket.destroy()));
    this.#cleanup.defer(() => void server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = server.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  /** Makes this the service's only task, with the id `a`. */
  async task(listener: RequestListener): Promise<HttpServer> {
    const server = createServer({ maxHeaderSize: 1 << 16 }, listener);
    this.targets({ a: await this.listen(server) });
    return server;
  }

  /** The ports of the service's tasks, by their ids. */
  targets(ports: Readonly<Record<string, number>>): void {
    const common = { serviceId: 's', target: 80, host: '127.0.0.1' };
    const targets = Object.entries(ports).map(([taskId, port]) => ({ ...common, taskId, port }));
    this.toGateway({ t: 'targets', targets });
  }

  toGateway(message: ToGateway): void {
    (this.#options.place === 'another node' ? this.peer.mesh : this.#edge).handle([message]);
  }

  finish(taskId: string): void {
    const finished =
      this.#options.place === 'another node'
        ? this.peer.calls.call('finish', taskId)
        : this.#calls.call('finish', taskId);
    void finished.then(() => this.#finished.add(taskId));
  }

  check(route: Init<EdgeRoute> = {}) {
    const usual = { host: 'shop.test', path: '/', serviceId: 's', port: 80 };
    return this.#calls.call('check', EdgeRoute.encode(EdgeRoute.create({ ...usual, ...route })));
  }

  hasFinished(taskId: string): boolean {
    return this.#finished.has(taskId);
  }

  /** Its tasks and clients stay. */
  stop(): Promise<void> {
    return this.#edge.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#cleanup.dispose();
    await Promise.all([this.#edge.close(), this.peer[Symbol.asyncDispose]()]);
  }

  async #start(cluster: TestCluster): Promise<void> {
    const {
      certificatePem: cert,
      keyPem: key,
      rootPem: ca,
    } = await cluster.member('entry', Role.WORKER);
    const clusterId = cluster.organization;
    this.#edge.handle([{ t: 'identity', nodeId: 'entry', clusterId, cert, key, ca }]);
    await this.peer.identify(cluster, 'peer');
    // A node's certificate is valid for its id, which serves as a host name here.
    const certificates = await Promise.all(
      ['shop.test', 'other.test'].map(async (name) => {
        const { certificatePem: chainPem, keyPem } = await cluster.member(name, Role.WORKER);
        return { name, hosts: [name], chainPem, keyPem };
      }),
    );
    const route = {
      host: 'shop.test',
      path: '/',
      serviceId: 's',
      port: 80,
      ...this.#options.route,
    };
    const other = { host: 'other.test', path: '/', redirect: 'shop.test' };
    const isRemote = this.#options.place === 'another node';
    const tasks = isRemote ? [{ nodeId: 'peer', count: 1 }] : [];
    this.update({
      table: { routes: [route, other] },
      certificates: { certificates },
      backends: {
        services: [{ id: 's', name: 'web', ports: [{ target: 80 }], tasks }],
        nodes: isRemote ? [{ id: 'peer', peer: await this.peer.address() }] : [],
      },
    });
    this.site = { host: 'shop.test', port: await this.port('https'), ca };
  }
}
