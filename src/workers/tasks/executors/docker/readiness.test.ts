import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import type { Listener } from '../../../../shared/host/listening.ts';
import { TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { isWaitOutdated, START_TIMEOUT_LABEL } from '../../../../shared/model/readiness.ts';
import { EXPOSED_LABEL } from '../../../../shared/model/services/declared-ports.ts';
import { type Succession, successionLabels } from '../../../../shared/model/services/succession.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Inspected } from './named-container.ts';
import { Readiness } from './readiness.ts';

const COMPOSE = { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS };
const ROUTE_LABEL = 'com.skein.route.0';
const STEP_S = 100;

type Case = Partial<Succession> & {
  /** Undefined if the sockets cannot be read. A number is a port on all addresses. */
  readonly listens: (second: number) => readonly (number | Listener)[] | undefined;
  readonly replies?: (second: number) => readonly number[];
  readonly status?: (second: number) => number;
  readonly labels?: Record<string, string>;
  readonly taskLabels?: Record<string, string>;
  readonly reachesContainers?: boolean;
  readonly networkMode?: string;
  readonly mappedPort?: number;
};

function open(each: Case) {
  const clock = { second: 0, now: (): number => clock.second * 1000 };
  const succession = { ports: [80], httpPorts: [], isAnywhere: false, isRequired: true, ...each };
  const task = Task.create({
    annotations: { labels: each.taskLabels ?? successionLabels(succession) },
    serviceAnnotations: { labels: each.labels ?? COMPOSE },
  });
  const readiness = new Readiness(task, {
    clock,
    reachesContainers: async () => each.reachesContainers ?? true,
    listenersOf: async () =>
      each
        .listens(clock.second)
        ?.map((port) => (typeof port === 'number' ? { host: '0.0.0.0', port } : port)),
    pageStatus: async () => each.status?.(clock.second),
    replyingPorts: async (_, ports) =>
      ports.filter((port) => each.replies?.(clock.second).includes(port)),
  });
  return { clock, readiness };
}

/** Polls every 100 simulated seconds. Returns when the task is ready or why it has failed, and its statuses. */
async function run(each: Case): Promise<{ end: number | string; statuses: string[] }> {
  const { clock, readiness } = open(each);
  // Only a routed port gets a real connection, which a mapping keeps on loopback.
  const isDirect = ROUTE_LABEL in (each.labels ?? {}) && each.mappedPort === undefined;
  const IPAddress = isDirect ? '127.0.0.1' : '192.0.2.2';
  const Ports = each.mappedPort && {
    '80/tcp': [{ HostIp: '127.0.0.1', HostPort: `${each.mappedPort}` }],
  };
  const network = {
    HostConfig: { NetworkMode: each.networkMode },
    NetworkSettings: { Networks: { n: { IPAddress } }, Ports },
  };
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the other fields are not read
  const found = { Id: 'c1', State: { Pid: 7 }, ...network } as unknown as Inspected;
  const statuses: string[] = [];
  for (; ; clock.second += STEP_S) {
    try {
      if (await readiness.poll(found)) return { end: clock.second, statuses };
    } catch (error) {
      assert.ok(error instanceof Error);
      if (!(error instanceof TemporaryError)) return { end: error.message, statuses };
      statuses.push(error.message);
    }
  }
}

async function closedPort(): Promise<number> {
  await using server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  return address.port;
}

const endOf = async (each: Case): Promise<number | string> => (await run(each)).end;
const errorOf = async (each: Case): Promise<string> => String(await endOf(each));

const tests = (labels: Record<string, string>, hasCheck: boolean): boolean =>
  open({ labels, taskLabels: {}, listens: () => [] }).readiness.hasPortsToTest(hasCheck);

test('[DOC96] a task waits until it listens on all ports, and replies on those that replied', async () => {
  const { end, statuses } = await run({
    ports: [80, 90],
    httpPorts: [80],
    listens: (at) => (at < 150 ? [80] : [80, 90]),
    replies: (at) => (at < 250 ? [90] : [80]),
  });
  assert.equal(end, 300);
  assert.deepEqual(statuses, [
    'waiting for port 90 to accept connections; the container listens on 0.0.0.0:80',
    'waiting for port 80 to reply to a request',
  ]);
});

test('[DOC96] an update fails on another port, on loopback, on IPv6 alone, or without a reply', async () => {
  assert.match(
    await errorOf({ listens: () => [81] }),
    /^start timeout: port 80 accepted no connection within 5m.* on 0.0.0.0:81; .*remove the port from the file, or set "x-skein: \{ start_timeout: 0s \}"$/,
  );
  for (const host of ['127.0.0.1', '[::]']) {
    const error = await errorOf({ listens: () => [{ host, port: 80, isV6Only: true }] });
    assert.ok(error.includes(`listens on ${host}:80 only, and must listen on 0.0.0.0`), error);
  }
  assert.match(
    await errorOf({ httpPorts: [80], listens: () => [80] }),
    /port 80 replied to no HTTP request within 5m/,
  );
});

test('[DOC96] without declared ports, any one port will do', async () => {
  const anywhere = { ports: [80, 41_000], isAnywhere: true };
  assert.equal(await endOf({ ...anywhere, listens: (at) => (at < 100 ? [] : [81]) }), 100);
  const server = { ...anywhere, httpPorts: [80], listens: () => [81, 42_000] };
  assert.equal(await endOf({ ...server, replies: (at) => (at < 200 ? [] : [81]) }), 200);
  assert.match(
    await errorOf({ ...anywhere, listens: () => [] }),
    /on no port; .*intended, set "x-/,
  );
});

test('[DOC96] outside an update, a task counts as running at its start timeout', async () => {
  assert.equal(await endOf({ isRequired: false, listens: () => [] }), 300);
  const labels = { ...COMPOSE, [START_TIMEOUT_LABEL]: '0s' };
  assert.equal(await endOf({ labels, listens: () => [] }), 0);
});

test('[DOC96] a node skips what it cannot test, but does not take an exit for that', async () => {
  const server = { httpPorts: [80], reachesContainers: false };
  assert.equal(await endOf({ ...server, listens: () => [80] }), 0);
  assert.equal(await endOf({ ...server, listens: () => undefined }), 100);
  assert.equal(await endOf({ httpPorts: [80], networkMode: 'host', listens: () => [] }), 0);
  assert.match(await errorOf({ listens: (at) => (at === 0 ? [] : undefined) }), /^start timeout/);
});

test('[DOC96] a server that version 0.4 has labeled may speak FastCGI, and have a random port', async () => {
  const taskLabels = {
    'com.skein.succession.ports': '9000,41000',
    'com.skein.succession.http': 'true',
    'com.skein.succession.required': 'true',
  };
  assert.equal(await endOf({ taskLabels, listens: (at) => (at < 100 ? [] : [9000]) }), 100);
});

test("[DOC95] a routed port must accept connections, with Compose's defaults also beside a health check", async () => {
  const port = await closedPort();
  const route = { [ROUTE_LABEL]: `shop.test:${port}` };
  const routed = { labels: { ...COMPOSE, ...route }, isRequired: false };
  assert.match(
    await errorOf({ ...routed, listens: () => [81] }),
    /:81, so check the route's port$/,
  );
  assert.match(await errorOf({ ...routed, listens: () => [port] }), /check the host's firewall$/);
  assert.deepEqual(
    [tests(routed.labels, true), tests(route, true), tests(route, false), tests(COMPOSE, false)],
    [true, false, true, false],
  );
});

test('[DOC96] removing a port from "expose" replaces a task that waits, and adding one does not', () => {
  const exposing = { ...COMPOSE, [EXPOSED_LABEL]: '80' };
  assert.ok(isWaitOutdated(exposing, COMPOSE));
  assert.ok(!isWaitOutdated(COMPOSE, exposing));
});

test('[SVC151] a moved task waits while it answers with a 5xx status, if the old task did not', async () => {
  await using server = createServer((socket) =>
    socket.on('error', () => socket.destroy()).end('x'),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  const labels = { ...COMPOSE, [ROUTE_LABEL]: 'shop.test:80', [START_TIMEOUT_LABEL]: '200s' };
  const routed = { labels, mappedPort: address.port, listens: () => [80], status: () => 500 };
  const moved = { ...routed, workingPorts: [80] };
  const [plain, warming, broken] = await Promise.all([
    run(routed),
    run({ ...moved, status: (at) => (at < 200 ? 503 : 404) }),
    run(moved),
  ]);
  assert.deepEqual([plain.end, warming.end], [0, 200]);
  assert.match(broken.statuses.join(), /^waiting for port 80 .* it answers 500, unlike the task/);
  assert.match(String(broken.end), /^start timeout: port 80 still answers 500 after 3m/);
});
