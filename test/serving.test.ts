/**
 * Every reader of "does it serve?" for every failure, on the control service and the problem tracker over a store in
 * memory. The service has a route and a published port, and one task each on the hosts a and b.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Config } from '@oclif/core';
import { readFacts } from '../src/main/cli/doctor/production/facts.ts';
import { findingsOf } from '../src/main/cli/doctor/production/report.ts';
import { FakeTerminal, openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import { type MemoryReports, memoryProblems } from '../src/main/cli/testing/problems.ts';
import { COMMANDS } from '../src/main/commands/index.ts';
import { edgeBackends } from '../src/main/network/https/testing/backends.ts';
import { edgeServices, routedServices } from '../src/main/network/https/core/edge-index.ts';
import { silentLog } from '../src/main/log.ts';
import { MeshService } from '../src/main/network/mesh/service.ts';
import { FollowingNode } from '../src/main/network/mesh/testing/traffic.ts';
import { Collector } from '../src/main/status/metrics/collector.ts';
import type { ProblemsContext } from '../src/main/status/problems/context.ts';
import { isRunning } from '../src/main/workloads/releases/snapshot.ts';
import { Channel } from '../src/main/cluster/rpc/client.ts';
import { clusterOver } from '../src/main/cluster/rpc/cluster.ts';
import { implement } from '../src/main/cluster/rpc/service.ts';
import type { Transaction } from '../src/main/cluster/store/transaction.ts';
import type { Cluster } from '../src/shared/client/cluster.ts';
import { listProblems } from '../src/shared/client/monitoring/problems.ts';
import { followRollout } from '../src/shared/client/rollout/rollout.ts';
import { outageMessage, withEngineOutage } from '../src/shared/model/nodes/engine-outage.ts';
import { FACTS } from '../src/shared/model/nodes/facts.ts';
import { NODE_MESSAGE } from '../src/shared/model/nodes/node-status.ts';
import { CAUSE_WORDS } from '../src/shared/model/tasks/task-cause.ts';
import { timestampOf } from '../src/shared/model/time.ts';
import { DOCKER_LABEL } from '../src/shared/stack/labels.ts';
import { ListAlertsResponse } from '../src/shared/wire/gen/alerts.ts';
import { ListBackupTargetsResponse } from '../src/shared/wire/gen/backups.ts';
import { ListDnsHostsResponse, ListDnsProvidersResponse } from '../src/shared/wire/gen/dns.ts';
import {
  type EdgeListener,
  ListEntryNodesResponse,
  ServiceSamples,
} from '../src/shared/wire/gen/edge.ts';
import { GetMetricsRequest } from '../src/shared/wire/gen/metrics.ts';
import { Node, Service, Task } from '../src/shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../src/shared/wire/gen/types.ts';
import type { Init } from '../src/shared/wire/runtime.ts';
import { servicesView } from '../src/workers/http/console/services-view.ts';
import { until } from './support/until.ts';

const { READY, RUNNING, FAILED, SHUTDOWN } = TaskState;
const config = await Config.load(`${import.meta.dirname}/..`);
/** The tracker's clock is ahead by this much, so that grace periods have passed. */
const AHEAD_MS = 45_000;

const HTTP = { scheme: 'http', port: 80 };
const PORTS = [{ targetPort: 80, publishedPort: 8080 }];
const WEB = Service.create({
  id: 'web',
  specVersion: { index: 1 },
  spec: {
    annotations: {
      name: 'shop_web',
      labels: { [DOCKER_LABEL]: 'shop', 'com.skein.route.0': 'shop.test,tls=off' },
    },
    task: { runtime: { case: 'container', value: { image: 'shop' } } },
    mode: { case: 'replicated', value: { replicas: 2n } },
    endpoint: { ports: PORTS },
  },
  endpoint: { ports: PORTS },
});

function nodeOf(id: string, hasTunnels = true): Node {
  const plugins = [
    { type: FACTS.runtime, name: 'docker' },
    { type: FACTS.version, name: '0.8.0' },
    { type: FACTS.mesh, name: '7947' },
    { type: FACTS.host, name: id },
    ...(hasTunnels ? [{ type: FACTS.tunnel, name: 'vxlan' }] : []),
  ];
  const status = { state: NodeStatusState.READY, addr: `10.9.0.${id.charCodeAt(0)}` };
  return Node.create({ id, status, description: { hostname: id, engine: { plugins } } });
}

/** A running task of the service, on the node of its name. */
const taskOf = (id: string, more: Init<Task> = {}): Task =>
  Task.create({
    id,
    nodeId: id,
    slot: id === 'b' ? 2 : 1,
    serviceId: WEB.id,
    serviceAnnotations: WEB.spec.annotations,
    spec: WEB.spec.task,
    specVersion: WEB.specVersion,
    desiredState: RUNNING,
    status: { state: RUNNING },
    networks: [{ network: { id: 'net' }, addresses: [`10.0.0.${id.charCodeAt(0)}/24`] }],
    ...more,
  });

function report(tx: Transaction, id: string, state: TaskState, err: string): void {
  const { meta } = tx.tasks.get(id)?.toTask() ?? assert.fail(id);
  const status = { state, err, timestamp: timestampOf(Date.now()) };
  tx.tasks.update(taskOf(id, { meta, status, desiredState: state > RUNNING ? SHUTDOWN : RUNNING }));
}

const changeNode = (tx: Transaction, change: (node: Node) => Partial<Node>): void => {
  const node = tx.nodes.get('a') ?? assert.fail();
  tx.nodes.update({ ...node, ...change(node) });
};

const downWith = ({ status }: Node, message: string): Partial<Node> => ({
  status: { ...status, state: NodeStatusState.DOWN, message },
});

type Failure = {
  readonly change?: (tx: Transaction) => void;
  readonly probes?: MemoryReports['probes'];
  /** The node on which another program has the published port. */
  readonly takenOn?: string;
  /** The ports that ufw blocks, by node. */
  readonly blocked?: Readonly<Record<string, readonly number[]>>;
  /** Of the only entry node, c. */
  readonly listeners?: readonly Init<EdgeListener>[];
  readonly tracker?: Partial<ProblemsContext>;
};

async function openLab(failure: Failure) {
  const { change, probes = {}, listeners = [HTTP], tracker, takenOn, blocked } = failure;
  await using cleanup = new AsyncDisposableStack();
  const entryNodes = [{ nodeId: 'a' }, { nodeId: 'b' }, { nodeId: 'c', listeners }];
  const socket = await openControlSocket({
    nodes: ['a', 'b', 'c'].map((id) => nodeOf(id)),
    services: [
      implement('Problems', {
        ListProblems: ({ stack }) => problems.list(stack),
        WatchProblems: async ({ stack }, _caller, sink) => sink.write(await problems.list(stack)),
        ListServiceConditions: (request) => problems.conditions(request),
      }),
      implement('Backups', {
        ListTargets: () => ListBackupTargetsResponse.create(),
        ListStates: () => ({ states: [], heldServiceIds: [] }),
      }),
      implement('Alerts', { ListAlerts: () => ListAlertsResponse.create() }),
      implement('Dns', {
        ListProviders: () => ListDnsProvidersResponse.create(),
        ListHosts: () => ListDnsHostsResponse.create(),
      }),
      implement('Edge', {
        ListEntryNodes: () => ListEntryNodesResponse.create({ nodes: entryNodes }),
      }),
    ],
  });
  const { store, path } = cleanup.use(socket);
  await store.update((tx) => {
    tx.services.create(WEB);
    // The client makes host c follow the network.
    for (const task of [taskOf('a'), taskOf('b'), taskOf('c', { serviceId: '' })])
      tx.tasks.create(task);
  });
  if (change !== undefined) await store.update(change);
  const reports: MemoryReports = {
    probes: { a: { open: [80] }, b: { open: [80] }, ...probes },
    ports: ['a', 'b', 'c'].map((nodeId) => ({
      nodeId,
      ports: [{ port: 8080, error: nodeId === takenOn ? 'in use' : '' }],
      blocked: (blocked?.[nodeId] ?? []).map((port) => ({ port, firewall: 'ufw' })),
    })),
    entryNodes,
  };
  const problems: ReturnType<typeof memoryProblems> = memoryProblems(store, reports, {
    nowMs: () => Date.now() + AHEAD_MS,
    ...tracker,
  });
  cleanup.defer(() => problems.stop());
  const mesh = new MeshService(store);
  mesh.start();
  cleanup.defer(() => mesh.stop());
  const { signal } = cleanup.adopt(new AbortController(), (ended) => ended.abort());
  const node = new FollowingNode(mesh, 'c', signal);
  await until(
    'the node has its tables',
    30_000,
    () => node.routes.isLoaded && node.machines.has('net'),
  );
  const cluster = clusterOver(cleanup.use(new Channel({ to: 'socket', path })));
  const owned = cleanup.move();
  return {
    store,
    path,
    problems,
    node,
    cluster,
    signal,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

type Lab = Awaited<ReturnType<typeof openLab>>;

async function run(
  { path }: Lab,
  id: 'service:ls' | 'service:inspect' | 'stack:ls' | 'stack:services',
  ...words: string[]
): Promise<string> {
  const Command = await COMMANDS[id]();
  const terminal = new FakeTerminal();
  await Object.assign(new Command(['--socket', path, ...words], config), { terminal }).run();
  return terminal.stdout;
}

const lastCell = (table: string): string => table.trimEnd().split(/ {3,}/).at(-1) ?? '';
const firstWord = (text: string): string => text.split(' ')[0] ?? '';
const listed = (words: Iterable<string>): string => [...words].toSorted().join(' ');

async function metricOf({ store, problems, signal }: Lab, name: string): Promise<string[]> {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the metrics of a stack read only these sources
  using collector = new Collector({
    store,
    problems,
    log: silentLog,
    group: () => ({ report: () => ({ leader: 0n }) }),
  } as unknown as ConstructorParameters<typeof Collector>[0]);
  const request = GetMetricsRequest.create({ of: 'cluster', stack: 'shop' });
  const family = (await collector.collect(request, signal)).find((each) => each.name === name);
  return (family?.samples ?? []).flatMap(({ value, labelValues }) =>
    value === 1 ? (labelValues.at(-1) ?? []) : [],
  );
}

async function consoleRow({ cluster, signal }: Lab) {
  const view = servicesView(
    { signal, rerender: () => undefined, isStale: () => false },
    { name: 'shop', offset: 0 },
  );
  return (await view.read(cluster))().services[0] ?? assert.fail('no row');
}

/** Its clock jumps by 15 seconds at every sleep. */
async function deployVerdict({ cluster: real }: Lab): Promise<string> {
  let nowMs = 0;
  const sleep = async (_ms: number, signal?: AbortSignal): Promise<void> => {
    await nextTurn(undefined, { signal });
    nowMs += 15_000;
  };
  const cluster: Cluster = { ...real, clock: { nowMs: () => nowMs, sleep } };
  const targets = [{ id: WEB.id, name: 'shop_web' }];
  const events = followRollout(cluster, targets, { timeoutMs: 180_000, rechecks: true });
  const last = (await Array.fromAsync(events)).at(-1);
  if (last?.type === 'failed') return `${last.error.code}: ${last.diagnosis?.code}`;
  assert.equal(last?.type, 'converged');
  return last.warning === undefined ? 'succeeds' : `warns: ${last.warning.code}`;
}

const DOCTOR_STATES: Readonly<Record<string, string>> = {
  'not-running': 'down',
  degraded: 'degraded',
};

/** By the cell of the table that each must give. */
const READERS = {
  /** The hosts that get requests and connections. */
  traffic: {
    routes: ({ store }) => {
      const { services, nodes } = store.view((view) =>
        edgeBackends(edgeServices(routedServices(view), view), view),
      );
      const hosts = services[0]?.tasks.map(({ nodeId }) => nodeId) ?? [];
      return listed(hosts.filter((host) => nodes.some(({ id }) => id === host)));
    },
    ports: ({ node: { routes } }) => {
      const hosts = routes.services.get(WEB.id)?.tasks.map(({ nodeId }) => nodeId) ?? [];
      return listed(hosts.filter((host) => routes.nodes.has(host)));
    },
  },
  /** The tasks that DNS and virtual IPs lead to, for a client on host c. */
  names: {
    networks: ({ node }) =>
      listed(
        node.machines
          .machines('net')
          .flatMap(({ tasks }) => tasks.flatMap(({ id, healthy }) => (healthy ? id : []))),
      ),
  },
  state: {
    'service ls': async (lab) => firstWord(lastCell(await run(lab, 'service:ls'))),
    'stack ls': async (lab) => firstWord(lastCell(await run(lab, 'stack:ls'))),
    'stack services': async (lab) => firstWord(lastCell(await run(lab, 'stack:services', 'shop'))),
    'service inspect': async (lab) =>
      /Condition:\s+(\w+)/.exec(await run(lab, 'service:inspect', '--pretty', 'shop_web'))?.[1] ??
      '',
    console: async (lab) => (await consoleRow(lab)).health.replace('healthy', 'serving'),
    metrics: async (lab) => listed(await metricOf(lab, 'skein_service_state')),
  },
  /** Of the route and the port. */
  endpoints: {
    'service ls': async (lab) => {
      const { endpoints } = JSON.parse(await run(lab, 'service:ls', '--format=json'));
      return listed(endpoints.map(({ state }: { state: string }) => state));
    },
    console: async (lab) => listed((await consoleRow(lab)).endpoints.map(({ state }) => state)),
    metrics: async (lab) => listed(await metricOf(lab, 'skein_service_endpoint_state')),
  },
  problem: {
    problems: async ({ cluster }) => {
      const { problems } = await listProblems(cluster, { stack: 'shop' });
      return listed(problems.map(({ code }) => code));
    },
  },
  doctor: {
    doctor: async ({ cluster }) =>
      listed(findingsOf(await readFacts(cluster)).flatMap(({ code }) => DOCTOR_STATES[code] ?? [])),
  },
  deploy: { rollout: deployVerdict },
  /** Whether the tasks let a release that nobody waited for count as succeeded. */
  release: { snapshot: ({ store }) => String(store.view((view) => isRunning(view, 'shop'))) },
} satisfies Record<string, Record<string, (lab: Lab) => string | Promise<string>>>;

type Row = Failure & Readonly<Record<keyof typeof READERS, string>>;

const CLOSED = { closed: [{ ports: [80], wasOpen: true, isLasting: true }] };
const OUTAGE = { reason: 'connection refused', isLost: true };

/** Many clients have had errors on many paths for two minutes. */
const ERRORS = Array.from({ length: 24 }, (_, at) => ({
  client: at,
  path: at,
  failed: true,
  ageMs: at * 5000,
}));

/** Every second request for a page that used to work has failed for two minutes. */
const HALF = { name: 'GET /', clients: [1], familiar: true, repeats: 60, firstAgeMs: 120_000 };

const sampled = (
  samples: typeof ERRORS,
  requests: (typeof HALF)[] = [],
): Partial<ProblemsContext> => ({
  responseSamples: async () => [ServiceSamples.create({ serviceId: WEB.id, samples, requests })],
});

const TABLE: Readonly<Record<string, Row>> = {
  'nothing is wrong': {
    traffic: 'a b',
    names: 'a b',
    state: 'serving',
    endpoints: 'answers answers',
    problem: '',
    doctor: '',
    deploy: 'succeeds',
    release: 'true',
  },
  'no node has reported its probes': {
    probes: { a: {}, b: {} },
    traffic: 'a b',
    names: 'a b',
    state: 'unknown',
    endpoints: 'unchecked unchecked',
    problem: '',
    doctor: '',
    deploy: 'succeeds',
    release: 'true',
  },
  'another program has the port on one host': {
    takenOn: 'c',
    traffic: 'a b',
    names: 'a b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'port-not-served',
    doctor: 'degraded',
    deploy: 'warns: port-not-served',
    release: 'true',
  },
  '[PRB92] every firewall blocks the port and the route': {
    blocked: { a: [8080], b: [8080], c: [80, 8080] },
    traffic: 'a b',
    names: 'a b',
    state: 'degraded',
    endpoints: 'unchecked unchecked',
    problem: 'port-blocked',
    doctor: 'degraded',
    deploy: 'warns: port-blocked',
    release: 'true',
  },
  '[PRB92] only one host lets clients in': {
    blocked: { a: [80, 8080], b: [80, 8080] },
    traffic: 'a b',
    names: 'a b',
    state: 'degraded',
    endpoints: 'answers unchecked',
    problem: 'port-blocked',
    doctor: 'degraded',
    deploy: 'warns: port-blocked',
    release: 'true',
  },
  'a task is paused': {
    change: (tx) => report(tx, 'a', RUNNING, CAUSE_WORDS.paused),
    traffic: 'b',
    names: 'b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'waiting',
    doctor: 'degraded',
    deploy: 'timeout: task-waiting',
    release: 'false',
  },
  'all tasks are paused': {
    change: (tx) => ['a', 'b'].forEach((id) => report(tx, id, RUNNING, CAUSE_WORDS.paused)),
    traffic: 'a b',
    names: 'a b',
    state: 'down',
    endpoints: 'fails fails',
    problem: 'waiting',
    doctor: 'down',
    deploy: 'timeout: task-waiting',
    release: 'false',
  },
  'a task has exited': {
    change: (tx) => {
      report(tx, 'a', FAILED, `${CAUSE_WORDS.nonZeroExit} (1)`);
      tx.tasks.create(
        taskOf('next', { nodeId: 'a', desiredState: READY, status: { state: READY } }),
      );
    },
    traffic: 'b',
    names: 'b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'crashing',
    doctor: 'degraded',
    deploy: 'timeout: task-failed',
    release: 'false',
  },
  'a node is down': {
    change: (tx) => changeNode(tx, (node) => downWith(node, NODE_MESSAGE.lost)),
    traffic: 'b',
    names: 'b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'node-down',
    doctor: 'degraded',
    deploy: 'timeout: node-down',
    release: 'false',
  },
  'a node is down, but its tasks are kept': {
    change: (tx) => changeNode(tx, (node) => downWith(node, NODE_MESSAGE.heldAlone)),
    traffic: 'a b',
    names: 'a b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'node-down',
    doctor: 'degraded',
    deploy: 'timeout: node-down',
    release: 'false',
  },
  'an engine is down': {
    change: (tx) =>
      changeNode(tx, (node) => ({
        ...downWith(node, outageMessage(OUTAGE)),
        description: withEngineOutage(node.description ?? assert.fail(), OUTAGE),
      })),
    traffic: 'b',
    names: 'b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'node-down',
    doctor: 'degraded',
    deploy: 'timeout: node-down',
    release: 'false',
  },
  'an engine is down, within its grace period': {
    change: (tx) =>
      changeNode(tx, ({ description }) => ({
        description: withEngineOutage(description ?? assert.fail(), { ...OUTAGE, isLost: false }),
      })),
    traffic: 'a b',
    names: 'a b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'node-down',
    doctor: 'degraded',
    deploy: 'timeout: node-down',
    release: 'false',
  },
  'the port of one task is closed': {
    probes: { a: CLOSED },
    traffic: 'a b',
    names: 'a b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'port-closed',
    doctor: 'degraded',
    deploy: 'warns: port-closed',
    release: 'true',
  },
  'the port of all tasks is closed': {
    probes: { a: CLOSED, b: CLOSED },
    traffic: 'a b',
    names: 'a b',
    state: 'down',
    endpoints: 'fails fails',
    problem: 'port-closed',
    doctor: 'down',
    deploy: 'failed: not-serving',
    release: 'true',
  },
  'the application answers 5xx': {
    tracker: sampled(ERRORS),
    traffic: 'a b',
    names: 'a b',
    state: 'degraded',
    endpoints: 'answers fails',
    problem: 'route-errors',
    doctor: 'degraded',
    deploy: 'failed: requests-failing',
    release: 'true',
  },
  'one of two tasks answers 5xx': {
    tracker: sampled(
      ERRORS.map((each, at) => ({ ...each, failed: at % 2 === 0 })),
      [HALF],
    ),
    traffic: 'a b',
    names: 'a b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'route-errors',
    doctor: 'degraded',
    deploy: 'warns: route-errors',
    release: 'true',
  },
  'the network is split': {
    change: (tx) => changeNode(tx, () => ({ description: nodeOf('a', false).description })),
    traffic: 'a b',
    names: 'b',
    state: 'degraded',
    endpoints: 'answers answers',
    problem: 'network-split',
    doctor: 'degraded',
    deploy: 'warns: network-split',
    release: 'true',
  },
};

for (const [failure, row] of Object.entries(TABLE)) {
  test(`[PRB40] all readers agree: ${failure}`, async () => {
    await using lab = await openLab(row);
    const cells: Readonly<Record<string, unknown>> = row;
    const [found, expected]: [Record<string, unknown>, Record<string, unknown>] = [{}, {}];
    for (const [cell, readers] of Object.entries(READERS)) {
      for (const [name, read] of Object.entries(readers)) {
        // A reader never returns undefined, so a missing cell fails.
        expected[`${cell}: ${name}`] = cells[cell];
        found[`${cell}: ${name}`] = await read(lab);
      }
    }
    assert.deepEqual(found, expected);
  });
}

test('[PRB41] a published port on which nothing listens is only a warning in a deploy', async () => {
  const labels = { [DOCKER_LABEL]: 'shop' };
  await using lab = await openLab({
    probes: { a: CLOSED, b: CLOSED },
    change: (tx) => {
      const web = tx.services.get(WEB.id) ?? assert.fail();
      tx.services.update({
        ...web,
        spec: { ...web.spec, annotations: { ...web.spec.annotations, labels } },
      });
    },
  });
  assert.equal(lastCell(await run(lab, 'service:ls')), 'degraded (port-closed; port 8080 fails)');
  assert.equal(lastCell(await run(lab, 'stack:ls')), 'degraded (shop_web)');
  assert.equal(await deployVerdict(lab), 'warns: port-closed');
});

test('[PRB41] with a start timeout of zero, a deploy does not wait for a routed port', async () => {
  await using lab = await openLab({
    probes: { a: CLOSED, b: CLOSED },
    change: (tx) => {
      const web = tx.services.get(WEB.id) ?? assert.fail();
      const labels = { ...web.spec.annotations.labels, 'com.skein.start-timeout': '0s' };
      tx.services.update({
        ...web,
        spec: { ...web.spec, annotations: { ...web.spec.annotations, labels } },
      });
    },
  });
  assert.equal(await deployVerdict(lab), 'warns: port-closed');
});

test('[PRB40] a deploy fails if no listener can be opened, but not if all are turned off', async () => {
  await using taken = await openLab({ listeners: [{ ...HTTP, error: 'the port is in use' }] });
  assert.equal(await deployVerdict(taken), 'failed: not-serving');
  await using off = await openLab({ listeners: [] });
  assert.equal(
    lastCell(await run(off, 'service:ls')),
    'degraded (route-unreachable; shop.test fails)',
  );
  assert.equal(await deployVerdict(off), 'succeeds');
});
