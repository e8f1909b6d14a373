/** The conditions of services, under the real controllers in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HTTPS_LABELS } from '../../../../shared/model/routes/https-settings.ts';
import { PUBLIC_ADDRESS_LABEL } from '../../../../shared/model/networks/public-addresses.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { SCHEDULE_LABEL } from '../../../../shared/model/services/schedule.ts';
import { stoppedSpec } from '../../../../shared/model/stopped.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { durationOf } from '../../../../shared/model/time.ts';
import { DOCKER_LABEL } from '../../../../shared/stack/labels.ts';
import {
  Cluster,
  NetworkAttachment,
  Node,
  Service,
  Task,
} from '../../../../shared/wire/gen/objects.ts';
import type { ServiceCondition } from '../../../../shared/wire/gen/problems.ts';
import type { ProbeResult } from '../../../../shared/wire/gen/routes.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { type MemoryReports, reportingLeader } from '../../../cli/testing/problems.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { Fleet } from '../../../orchestration/leader/services/testing/fleet.ts';
import { ClosedPortProblems } from '../closed-ports.ts';
import { unreachableRoutes } from '../network/entry-nodes.ts';
import type { ConditionsRequest } from '../feed.ts';
import { ServiceProblems } from '../services/source.ts';
import type { Found } from '../source.ts';
import { SplitNetworks } from '../network/split-networks.ts';
import { labContext } from '../testing/context.ts';
import { putSentProblem } from '../testing/sent.ts';
import { ProblemTracker } from '../tracker.ts';

const { ANY, NONE } = RestartPolicyRestartCondition;
const { ACTIVE } = NodeSpecAvailability;

const replicas = (count: number): Init<ServiceSpec> => ({
  mode: { case: 'replicated', value: { replicas: BigInt(count) } },
});
const JOB: Init<ServiceSpec> = {
  mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
};
const ROUTED = { annotations: { labels: { 'com.skein.route.0': 'shop.test:3000' } } };
const published = (...ports: number[]): Init<ServiceSpec> => ({
  endpoint: { ports: ports.map((port) => ({ targetPort: port, publishedPort: port })) },
});
const ENTRY = { nodeId: 'n1', listeners: [{ scheme: 'https', port: 443 }] };

const briefOf = ({ state, ready, wanted, endpoints, causes }: ServiceCondition): string =>
  [
    `${state} ${ready}/${wanted}`,
    ...endpoints.map((endpoint) => endpoint.state),
    ...causes.map(({ code, isProblem }) => (isProblem ? code : `(${code})`)),
  ].join(' ');

class Judged extends Fleet {
  readonly reports: MemoryReports = {};
  hasLeader = true;
  /** What a further source finds. */
  found: readonly Found[] = [];
  readonly #tracker: ProblemTracker;

  constructor(nodes = 2) {
    super(1n, nodes);
    const context = {
      ...labContext(this),
      call: reportingLeader(this.store, this.reports),
      confirmRead: async () => assert.ok(this.hasLeader),
    };
    this.#tracker = new ProblemTracker(context, [
      new ServiceProblems(context),
      new ClosedPortProblems(context),
      unreachableRoutes(context),
      new SplitNetworks(context),
      { subject: 'more', hasStacks: true, read: () => ({ found: this.found }) },
    ]);
  }

  async deploy(image: string, spec: Init<ServiceSpec>, name?: string): Promise<void> {
    await this.#after(this.apply(image, spec, name));
  }

  /** One result for each task; the last one for the rest. */
  probe(...results: Init<ProbeResult>[]): void {
    this.reports.probes = Object.fromEntries(
      this.wanted.map((id, at) => [id, results[at] ?? results.at(-1) ?? {}]),
    );
  }

  async conditions(request: ConditionsRequest = {}): Promise<readonly ServiceCondition[]> {
    return (await this.#after(this.#tracker.conditions(request))).conditions;
  }

  async brief(name = 'web'): Promise<string> {
    return (await this.conditions({ serviceIds: [name] })).map(briefOf).join();
  }

  async problems(): Promise<string[]> {
    const { problems } = await this.#after(this.#tracker.list());
    return problems.map(({ code, reason }) => `${code}: ${reason}`);
  }

  /** Long enough for the next call to read polled sources again. */
  async #after<T>(result: Promise<T>): Promise<T> {
    await this.pass(50);
    await this.pass(2500);
    return result;
  }
}

test('[PRB80] a service is changing, serving, degraded or down, by its tasks and problems', async () => {
  const fleet = new Judged();
  await fleet.deploy('late 10000', replicas(2));
  assert.equal(await fleet.brief(), 'changing 0/2');
  await fleet.pass(10_000);
  assert.equal(await fleet.brief(), 'serving 2/2');
  const pause = (id = ''): Promise<unknown> =>
    fleet.write((tx) => tx.tasks.patch(id, { err: CAUSE_WORDS.paused }));
  await pause(fleet.wanted[0]);
  assert.equal(await fleet.brief(), 'degraded 1/2 (waiting)');
  await pause(fleet.wanted[1]);
  await fleet.pass(60_000);
  assert.equal(await fleet.brief(), 'down 0/2 waiting');
  await fleet.deploy('crash 100', { ...replicas(1), ...ROUTED }, 'crashes');
  assert.equal(await fleet.brief('crashes'), 'down 0/1 fails crashing');
});

test("[PRB80] any source's problem of a service is a cause, and its code decides the state", async () => {
  const fleet = new Judged(1);
  await fleet.deploy('v1', { ...replicas(1), ...ROUTED });
  fleet.probe({ open: [3000] });
  fleet.reports.entryNodes = [ENTRY];
  for (const [code, expected] of [
    ['route-errors', 'down 1/1 fails'],
    ['update-paused', 'degraded 1/1 answers'],
    ['rolled-back', 'serving 1/1 answers'],
  ] as const) {
    fleet.found = [
      { code, kind: 'service', objectId: 'web', name: 'web', reason: '', command: '' },
    ];
    assert.equal(await fleet.brief(), `${expected} ${code}`);
  }
});

test('[PRB81] what is not meant to run now is idle, unless it has failed', async () => {
  const fleet = new Judged();
  const never = { task: { restart: { condition: NONE } } };
  const periodic = { task: { restart: { condition: ANY, delay: durationOf(900_000) } } };
  const nightly = { annotations: { labels: { [SCHEDULE_LABEL]: '0 3 1 1 *' } } };
  await fleet.deploy('done 100', JOB, 'job');
  await fleet.deploy('done 100', { ...JOB, ...nightly }, 'nightly');
  await fleet.deploy('done 100', { ...replicas(1), ...never }, 'once');
  await fleet.deploy('done 100', { ...replicas(1), ...periodic }, 'periodic');
  await fleet.deploy('crash 100', { ...JOB, ...never }, 'failed');
  await fleet.deploy('v1', { ...replicas(1), ...ROUTED }, 'stopped');
  await fleet.write((tx) => {
    const service = tx.services.get('stopped') ?? assert.fail();
    tx.services.update({ ...service, spec: stoppedSpec(service.spec) });
  });
  await fleet.pass(5000);
  assert.deepEqual(
    (await fleet.conditions()).map(({ name, state }) => `${name} ${state}`),
    ['failed down', 'job idle', 'nightly idle', 'once idle', 'periodic idle', 'stopped idle'],
  );
});

test('[PRB82] an endpoint answers only with current evidence for its tasks and the way to them', async () => {
  const fleet = new Judged(1);
  await fleet.deploy('v1', { ...replicas(1), ...ROUTED, ...published(80) });
  assert.equal(await fleet.brief(), 'unknown 1/1 unchecked unchecked');
  fleet.probe({ open: [80, 3000] });
  assert.equal(await fleet.brief(), 'unknown 1/1 unchecked unchecked');
  fleet.reports.entryNodes = [ENTRY];
  fleet.reports.ports = [{ nodeId: 'n1', ports: [{ port: 80 }] }];
  assert.equal(await fleet.brief(), 'serving 1/1 answers answers');
  fleet.hasLeader = false;
  assert.equal(await fleet.brief(), 'unknown 1/1 unchecked unchecked');
  fleet.hasLeader = true;
  await fleet.problems();
  fleet.setNode('n1', NodeStatusState.UNKNOWN, ACTIVE);
  await fleet.pass(100);
  assert.equal(await fleet.brief(), 'unknown 1/1 unchecked unchecked');
  fleet.setNode('n1', NodeStatusState.READY, ACTIVE);
  await fleet.deploy('v2', { ...replicas(1), ...ROUTED, ...published(80) });
  await fleet.pass(10_000);
  assert.equal(
    await fleet.brief(),
    'unknown 1/1 unchecked unchecked',
    'the report is of the old task',
  );
});

test('[PRB82] a route fails if its requests reach no task, or no entry node accepts them', async () => {
  const fleet = new Judged(1);
  const labels = { ...ROUTED.annotations.labels, 'com.skein.route.1': 'admin.test:4000' };
  await fleet.deploy('v1', { ...replicas(1), annotations: { labels } });
  fleet.probe({ open: [3000, 4000] });
  fleet.reports.entryNodes = [{ ...ENTRY, outages: [{ serviceId: 'web', port: 4000 }] }];
  assert.equal(await fleet.brief(), 'degraded 1/1 answers fails route-unreachable');
  for (const listeners of [[], [{ scheme: 'https', port: 443, error: 'address in use' }]]) {
    fleet.reports.entryNodes = [{ nodeId: 'n1', listeners }];
    assert.equal(await fleet.brief(), 'down 1/1 fails fails (route-unreachable)');
  }
});

test('[PRB83] a closed published port degrades its service, and is a problem once it has lasted', async () => {
  const fleet = new Judged();
  await fleet.deploy('v1', { ...replicas(2), ...published(80, 443) });
  fleet.reports.ports = [{ nodeId: 'n1', ports: [{ port: 80 }, { port: 443 }] }];
  fleet.probe({ closed: [{ ports: [80, 443], isStarting: true }] });
  assert.equal(await fleet.brief(), 'changing 2/2 fails fails (port-closed)');
  fleet.probe({ open: [80], closed: [{ ports: [443] }] });
  assert.equal(await fleet.brief(), 'degraded 2/2 answers fails (port-closed)');
  assert.deepEqual(await fleet.problems(), []);
  fleet.probe({ open: [80], closed: [{ ports: [443], isLasting: true }] });
  assert.equal(await fleet.brief(), 'degraded 2/2 answers fails port-closed');
  assert.match(
    (await fleet.problems()).join(),
    /^port-closed: .* not listen on port 443; .*remove/,
  );
  fleet.reports.probes = {};
  assert.equal((await fleet.problems()).length, 1, 'a new leader has no reports yet');
  fleet.probe({ open: [80, 443] });
  assert.deepEqual(await fleet.problems(), []);
  fleet.probe({ closed: [{ ports: [80, 443], onlyOn: '127.0.0.1', isLasting: true }] });
  assert.equal(await fleet.brief(), 'degraded 2/2 fails fails port-closed');
  assert.match((await fleet.problems()).join(), /only at 127\.0\.0\.1.* listen on 0\.0\.0\.0/);
});

test('[PRB52] a closed port stays a problem while its task moves, also under a new leader', async () => {
  for (const isInherited of [false, true]) {
    const fleet = new Judged();
    await fleet.deploy('v1', { ...replicas(1), ...ROUTED });
    if (isInherited) await fleet.write((tx) => putSentProblem(tx, 'port-closed/service/web'));
    else fleet.probe({ closed: [{ ports: [3000], isLasting: true }] });
    const isListed = async (): Promise<boolean> =>
      /port-closed/.test((await fleet.problems()).join());
    assert.ok(await isListed());
    for (const id of ['n1', 'n2']) fleet.setNode(id, NodeStatusState.DOWN, ACTIVE);
    await fleet.pass(120_000);
    assert.ok(await isListed(), 'no task serves');
    for (const id of ['n1', 'n2']) fleet.setNode(id, NodeStatusState.READY, ACTIVE);
    await fleet.pass(20_000);
    assert.ok(await isListed(), 'the new task is unchecked');
    fleet.probe({ closed: [{ ports: [3000], isStarting: true }] });
    await fleet.pass(120_000);
    assert.ok(await isListed(), 'its port is closed too');
    fleet.probe({ open: [3000] });
    assert.ok(!(await isListed()));
  }
});

test('[PRB83] a route is down when its port has closed in every task', async () => {
  const fleet = new Judged();
  await fleet.deploy('v1', { ...replicas(2), ...ROUTED });
  fleet.reports.entryNodes = [ENTRY];
  const closed = { closed: [{ ports: [3000], wasOpen: true }] };
  fleet.probe({ open: [3000] }, closed);
  assert.equal(await fleet.brief(), 'degraded 2/2 answers (port-closed)');
  fleet.probe(closed);
  assert.equal(await fleet.brief(), 'down 2/2 fails (port-closed)');
});

test('[PRB84] a split network is a cause and a problem, until the hosts have tunnels', async () => {
  const fleet = new Judged();
  await fleet.deploy('v1', replicas(2));
  assert.equal(await fleet.brief(), 'serving 2/2');
  const describeNodes = (...more: { type: string; name: string }[]): Promise<unknown> =>
    fleet.write((tx) => {
      for (const [at, node] of [...tx.nodes.all()].entries()) {
        const mesh = { type: 'Mesh', name: `10.0.0.${at + 1}:7946` };
        const plugins = [{ type: FACTS.runtime, name: 'docker' }, mesh, ...more];
        const { description } = Node.create({ description: { engine: { plugins } } });
        tx.nodes.update({ ...node, description });
      }
    });
  const networks = [
    NetworkAttachment.create({ network: { id: 'net' }, addresses: ['10.1.0.2/24'] }),
  ];
  const ids = fleet.wanted;
  await fleet.write((tx) => ids.forEach((id) => tx.tasks.patch(id, { networks })));
  await describeNodes();
  assert.equal(await fleet.brief(), 'degraded 2/2 network-split');
  assert.match((await fleet.problems()).join(), /^network-split: .*do not extend to other hosts/);
  await describeNodes({ type: FACTS.tunnel, name: 'vxlan' });
  assert.equal(await fleet.brief(), 'serving 2/2');
});

test('[PRB84] a network is judged by the tasks of all its services', async () => {
  const lab = new LeaderLab();
  const context = labContext(lab);
  const source = new SplitNetworks(context);
  context.store.watch(({ changes }) => source.onChanges(changes));
  const split = async () => (await source.read()).found.map(({ name }) => name).toSorted();
  const description = { engine: { plugins: [{ type: FACTS.runtime, name: 'docker' }] } };
  const runOnNewNode = (id: string, networkId: string) =>
    lab.write((tx) => {
      tx.nodes.create(Node.create({ id, description, status: { state: NodeStatusState.READY } }));
      tx.services.create(Service.create({ id, spec: { annotations: { name: id } } }));
      const networks = [{ network: { id: networkId }, addresses: ['10.1.0.2/24'] }];
      const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
      tx.tasks.create(Task.create({ id, serviceId: id, nodeId: id, networks, ...running }));
    });
  await runOnNewNode('web', 'shop');
  await runOnNewNode('blog', 'other');
  assert.deepEqual(await split(), []);
  await runOnNewNode('db', 'shop');
  assert.deepEqual(await split(), ['db', 'web']);
  await lab.write((tx) => tx.services.remove('db'));
  assert.deepEqual(await split(), []);
});

test('[PRB13] the conditions for a stack include no other service, even by its ID', async () => {
  const fleet = new Judged();
  await fleet.deploy('v1', { ...replicas(1), annotations: { labels: { [DOCKER_LABEL]: 'shop' } } });
  await fleet.deploy('v1', replicas(1), 'other');
  for (const serviceIds of [[], ['other', 'web', 'missing']]) {
    const found = await fleet.conditions({ stack: 'shop', serviceIds });
    assert.deepEqual(
      found.map(({ name }) => name),
      ['web'],
    );
  }
});

test('[PRB93] a blocked port comes with both commands, unless its address is private', async () => {
  const fleet = new Judged(1);
  const { description } = Node.create({
    description: { engine: { plugins: [{ type: FACTS.mesh, name: '7947' }] } },
  });
  await fleet.write((tx) =>
    tx.nodes.update({ ...(tx.nodes.get('n1') ?? assert.fail()), description }),
  );
  const labels = {
    'com.skein.port.81/tcp': 'address=127.0.0.1',
    'com.skein.port.82/tcp': 'address=10.0.0.1',
  };
  await fleet.deploy('v1', { ...replicas(1), ...published(81, 82, 5432), annotations: { labels } });
  const blocked = [81, 82, 5432].map((port) => ({ port, firewall: 'ufw' }));
  fleet.reports.ports = [{ nodeId: 'n1', ports: blocked, blocked }];
  const [cause] = (await fleet.conditions()).flatMap(({ causes }) => causes);
  assert.equal(cause?.command, 'ufw allow 5432/tcp');
  assert.match(cause.reason, /private, publish it on 127.0.0.1, or run "ufw deny 5432\/tcp"$/);
});

const blocking = (...exceptions: string[]) => ({
  blocked: [80, 5432].map((port) => ({ port, firewall: 'ufw', exceptions })),
});

for (const [title, route, first, second, expected, entryNodes = ''] of [
  ['a VPN and a public route', 'shop.test:80', blocking('wg0'), blocking('wg0'), 'n1, n2: 80'],
  [
    'a VPN and a route with an allow list',
    'wiki.test:80,allow=10.0.0.0/8',
    blocking('wg0'),
    blocking('wg0'),
    '',
  ],
  [
    'a VPN on one host, and a name that looks internal',
    'wiki.internal:80',
    blocking('wg0'),
    blocking(),
    'n1, n2: 80, n2: 5432',
  ],
  [
    'a rule for a node',
    'wiki.internal:80',
    blocking('192.0.2.2'),
    blocking(),
    'n1, n2: 80, n1, n2: 5432',
  ],
  [
    'a host that publishes nothing',
    'shop.test:80',
    { publishesNothing: true },
    blocking(),
    'n2: 80, n2: 5432',
  ],
  ['a host with rules for the ports', 'shop.test:80', {}, blocking(), 'n2: 80, n2: 5432'],
  ['managed DNS', 'shop.test:80,dns=managed', {}, blocking(), 'n2: 80, n2: 5432'],
  ['a host that is no entry node', 'shop.test:80', {}, blocking(), '', 'node.id==n1'],
  ['only the entry node closed', 'shop.test:80', {}, blocking(), 'n2: 80, n2: 5432', 'node.id==n2'],
  [
    'an entry node that publishes nothing',
    'shop.test:80',
    { publishesNothing: true },
    blocking(),
    'n2: 5432',
    'node.id==n1',
  ],
] as const) {
  test(`[PRB92] [PRB94] [PRB96] port-blocked names the right hosts and ports for firewalls with ${title}`, async () => {
    const fleet = new Judged(2);
    for (const number of [1, 2]) {
      const id = `n${number}`;
      const { description, spec } = Node.create({
        description: {
          hostname: id,
          engine: {
            plugins: [
              { type: FACTS.runtime, name: 'container' },
              { type: FACTS.mesh, name: '7947' },
            ],
          },
        },
        spec: { annotations: { labels: { [PUBLIC_ADDRESS_LABEL]: `192.0.2.${number}` } } },
      });
      await fleet.write((tx) => {
        const node = tx.nodes.get(id) ?? assert.fail();
        tx.nodes.update({
          ...node,
          description,
          spec: { ...node.spec, annotations: spec.annotations },
        });
      });
    }
    await fleet.write((tx) => {
      const annotations = { name: 'default', labels: { [HTTPS_LABELS.entryNodes]: entryNodes } };
      const [cluster = assert.fail()] = tx.clusters.all();
      tx.clusters.update(Cluster.create({ ...cluster, spec: { ...cluster.spec, annotations } }));
    });
    const labels = { 'com.skein.route.0': `${route},tls=off` };
    await fleet.deploy('v1', { ...replicas(1), ...published(5432), annotations: { labels } });
    const ports = [{ port: 5432 }];
    const listeners = [{ scheme: 'http', port: 80 }];
    fleet.reports.ports = [
      { nodeId: 'n1', ports, ...first },
      { nodeId: 'n2', ports, ...second },
    ];
    fleet.reports.entryNodes = ['n1', 'n2'].map((nodeId) => ({ nodeId, listeners }));
    const all = (await fleet.conditions()).flatMap(({ causes }) => causes);
    const reason = all.find(({ code }) => code === 'port-blocked')?.reason ?? '';
    const named = reason.matchAll(/firewall on (.*?) blocks port (\d+)/g);
    assert.equal(Array.from(named, ([, hosts, port]) => `${hosts}: ${port}`).join(', '), expected);
  });
}
