/** A mesh without its thread, and the tasks and clients of its tests. */
import { once } from 'node:events';
import { connect, createServer, type Server } from 'node:net';
import type { TestCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import { Caller, threadStopped } from '../../src/shared/lanes/calls.ts';
import type { LogMessage } from '../../src/shared/lanes/common.ts';
import type { HandoverData } from '../../src/shared/lanes/handover.ts';
import type { FromMesh, MeshCalls, MeshPort, ToMesh } from '../../src/shared/lanes/mesh.ts';
import { NO_PORT_OPTIONS } from '../../src/shared/model/networks/port-options.ts';
import { RouteChanges } from '../../src/shared/wire/gen/routes.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import { until } from './until.ts';
import { Mesh } from '../../src/workers/mesh/mesh.ts';
import { type HostLimits, hostLimits } from '../../src/shared/host/peers/port-limits.ts';

export const TIMEOUT_MS = 20_000;

/** A mesh that is spoken to as its lane would. */
export class TestMesh implements AsyncDisposable {
  readonly mesh: Mesh;
  readonly received: (FromMesh | LogMessage)[] = [];
  onMessage: ((message: FromMesh | LogMessage) => void) | undefined;
  readonly calls = new Caller<MeshCalls>(
    { send: (message) => (this.mesh.handle([message]), true) },
    () => threadStopped('mesh'),
  );

  constructor(
    publish: readonly string[],
    limits: Partial<HostLimits> = {},
    handover?: HandoverData,
  ) {
    const lane = {
      full: false,
      ready: () => Promise.resolve(),
      send: (message: FromMesh | LogMessage) => {
        if (message.t === 'reply') this.calls.receive(message);
        this.onMessage?.(message);
        return this.received.push(message) > 0;
      },
    };
    this.mesh = new Mesh({ publish, listen: { host: '127.0.0.1', port: 0 }, handover }, lane, {
      ...hostLimits(),
      ...limits,
    });
  }

  async identify(cluster: TestCluster, nodeId: string): Promise<void> {
    const own = await cluster.member(nodeId, Role.WORKER);
    const { certificatePem: cert, keyPem: key, rootPem: ca } = own;
    const clusterId = cluster.organization;
    this.mesh.handle([{ t: 'identity', nodeId, clusterId, cert, key, ca }]);
  }

  routes(changes: Init<RouteChanges>): void {
    const message = RouteChanges.encode(RouteChanges.create(changes));
    this.mesh.handle([{ t: 'routes', message }]);
  }

  open(taskId: string, port: number, protocol = 0): void {
    const ports = [
      { target: 80, protocol, host: '127.0.0.1', port, published: 0, options: NO_PORT_OPTIONS },
    ];
    this.mesh.handle([{ t: 'open', tasks: [{ taskId, serviceId: 's', ports }] }]);
  }

  gone(taskId: string): void {
    this.mesh.handle([{ t: 'gone', taskIds: [taskId] }]);
  }

  handle(message: ToMesh): void {
    this.mesh.handle([message]);
  }

  get ports(): readonly MeshPort[] {
    const last = this.received.findLast((message) => message.t === 'ports');
    return last?.t === 'ports' ? last.ports : [];
  }

  /** Where other nodes reach it. */
  address(): Promise<string> {
    return until('the mesh listens', TIMEOUT_MS, () => {
      const reported = this.received.find((message) => message.t === 'listening');
      return reported?.t === 'listening' && `127.0.0.1:${reported.port}`;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.mesh.close();
  }
}

export const service = (published: number, more: object = {}): Init<RouteChanges> => ({
  complete: true,
  services: [{ id: 's', name: 'web', ports: [{ published, target: 80, ...more }] }],
});

export type Task = { readonly port: number; readonly server: Server };

/** A task that answers, once its client has said all, with its name and what it heard. */
export async function taskCalled(name: string, port = 0, host = '127.0.0.1'): Promise<Task> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    let received = '';
    socket.on('error', () => socket.destroy());
    socket.on('data', (data) => (received += data.toString('latin1')));
    socket.on('end', () => socket.end(`${name}:${received}`));
  });
  server.listen(port, host);
  await once(server, 'listening');
  const address = server.address();
  return { server, port: typeof address === 'object' && address !== null ? address.port : 0 };
}

/** What comes back to a client that says something and ends. */
export function ask(port: number, text: string, host = '127.0.0.1'): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host, allowHalfOpen: true });
    let answer = '';
    socket.on('data', (data) => (answer += data.toString('latin1')));
    socket.on('end', () => resolve(answer));
    socket.on('error', reject);
    socket.end(text);
  });
}

export const served = (mesh: TestMesh, port: number): Promise<true> =>
  until(`port ${port} is served`, TIMEOUT_MS, () =>
    mesh.ports.some((p) => p.port === port && p.error === '') ? true : undefined,
  );
