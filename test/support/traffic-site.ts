/** A state directory and an HTTP task on loopback, for supervisors that come and go as daemons do. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { TestContext } from 'node:test';
import { hashSync } from 'bcryptjs';
import { freePort } from './cluster.ts';
import { until } from './until.ts';
import { identityMessage } from '../../src/shared/lanes/common.ts';
import { NO_PORT_OPTIONS } from '../../src/shared/model/networks/port-options.ts';
import { EdgeUpdate } from '../../src/shared/wire/gen/edge.ts';
import { RouteChanges } from '../../src/shared/wire/gen/routes.ts';
import { readIdentity } from '../../src/main/cluster/ca/security-context.ts';
import { testCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { silentLog } from '../../src/main/log.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import { signalTrafficProcess, trafficPids } from '../../src/main/network/traffic/locate.ts';
import {
  type SupervisorOptions,
  TrafficSupervisor,
} from '../../src/main/network/traffic/supervisor.ts';
import type { Change } from '../../src/main/network/traffic/state.ts';

const host = '127.0.0.1';

export const eventually = (what: string, check: () => unknown) => until(what, 120_000, check);

export async function request(port: number, path = '/', auth = 'ana:secret'): Promise<string> {
  const options = { host, port, path, auth, agent: false, headers: { host: 'shop.test' } };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(options, resolve).on('error', reject);
  });
  return `${response.statusCode} ${await text(response)}`;
}

function changesFor(port: number, published: number, routed: number) {
  const ids = { taskId: 't', serviceId: 's' };
  const local = { target: 80, protocol: 0, host, port, published, options: NO_PORT_OPTIONS };
  const address = { host: '', mapped: [local] };
  const services = [{ id: 's', ports: [{ published, target: 80 }] }];
  const passwords = [{ name: 'team', users: [`ana:${hashSync('secret', 4)}`] }];
  const route = { host: 'shop.test', path: '/', serviceId: 's', weight: 1, plainHttp: true };
  const update = EdgeUpdate.create({
    table: { routes: [{ ...route, guardedPort: 80, access: { passwords: 'team' } }], passwords },
    backends: {
      services: [{ id: 's', ports: [{ target: 80 }], tasks: [{ nodeId: 'a', count: 1 }] }],
    },
  });
  const routes = RouteChanges.encode(RouteChanges.create({ complete: true, services }));
  return {
    port: [
      { t: 'portSource', source: 'routes' },
      { t: 'routes', message: routes },
    ],
    task: [{ t: 'open', tasks: [{ ...ids, ports: [local], address }] }],
    route: [
      { t: 'update', message: EdgeUpdate.encode(update) },
      { t: 'targets', targets: [{ ...ids, target: 80, host, port }] },
      { t: 'edge', data: { http: [{ host, port: routed }], https: [] } },
    ],
  } satisfies Record<string, Change[]>;
}

export async function openSite(t: TestContext) {
  const stack = new AsyncDisposableStack();
  t.after(() => stack.disposeAsync());
  // Too long for the path of a socket.
  const stateDir = await mkdtemp(join(tmpdir(), `skein-traffic-${'x'.repeat(110)}`));
  const pids = (): number[] => trafficPids(stateDir);
  stack.defer(() => rm(stateDir, { recursive: true, force: true }));
  stack.defer(() => pids().forEach((pid) => signalTrafficProcess(pid, 'SIGKILL')));
  const held: ServerResponse[] = [];
  const task = createServer(({ url }, response) =>
    url === '/held' ? void held.push(response) : void response.end('ok'),
  );
  const [port, published, routed] = [await freePort(), await freePort(), await freePort()];
  await once(task.listen(port, host), 'listening');
  stack.defer(() => task.close().closeAllConnections());
  const cluster = await testCluster();
  const identity = readIdentity(await cluster.member('a', Role.WORKER), Date.now());
  const data = { publish: [host], listen: { host, port: 0 } };
  const changes = changesFor(port, published, routed);

  const connect = async (options: Partial<SupervisorOptions> = {}) => {
    const defaults = { settings: 1, hasEnded: () => false, onChange: () => undefined };
    const all = { ...defaults, stateDir, data, log: silentLog, ...options };
    const daemon = await TrafficSupervisor.open(all);
    stack.defer(() => daemon.stop('restart'));
    daemon.send(identityMessage(identity));
    return daemon;
  };
  const start = async (sent: (keyof typeof changes)[], options?: Partial<SupervisorOptions>) => {
    const daemon = await connect(options);
    for (const change of sent.flatMap((name): Change[] => changes[name])) daemon.send(change);
    await daemon.start();
    return daemon;
  };
  /** Resolves when a request has reached the task, which answers it on `release`. */
  const hold = async (entry: number) => {
    const answer = request(entry, '/held').catch(() => 'cut');
    await eventually('the task has the request', () => held.length > 0);
    const response = held.pop();
    return { answer, release: () => void response?.end('late') };
  };
  const serves = () => eventually('the port answers', () => request(published));
  const parts = { stateDir, cluster, identity, data, changes, published, routed };
  return { ...parts, pids, connect, start, hold, serves };
}
