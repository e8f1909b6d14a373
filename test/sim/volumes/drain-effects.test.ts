/** The leader's answer to what a drain does, compared with what the drain then does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { beginDrain } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { keptAddressesOf } from '../../../src/main/workloads/volumes/node-data/kept-addresses.ts';
import { updatePolicy } from '../../../src/main/workloads/volumes/stored.ts';
import { effectFindings } from '../../../src/shared/client/consequences/drain-effects.ts';
import { SCHEDULE_LABEL } from '../../../src/shared/model/services/schedule.ts';
import { stoppedSpec } from '../../../src/shared/model/stopped.ts';
import { GetDrainEffectsRequest, TaskFate } from '../../../src/shared/wire/gen/consequences.ts';
import { Network } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability, ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import {
  NodeDescription,
  PortConfigPublishMode,
  RestartPolicyRestartCondition,
} from '../../../src/shared/wire/gen/types.ts';
import {
  StackCoverage,
  VolumeMode,
  VolumeSettings,
} from '../../../src/shared/wire/gen/volume_records.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import { fc } from '../../support/fast-check.ts';
import { RUNS_LONG } from '../../support/long.ts';
import { type Options, specOf } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';

const { ACTIVE, PAUSE } = NodeSpecAvailability;
const { MOVES, WAITS, ENDS } = TaskFate;
const STACK = { 'com.docker.stack.namespace': 'shop' };
const PATCH = { leaveVolumes: true, keepAddresses: true };
const HOST_PORT = {
  ports: [{ targetPort: 80, publishedPort: 80, publishMode: PortConfigPublishMode.HOST }],
};

type Request = Init<GetDrainEffectsRequest>;
type Extra = Options & {
  readonly task?: Init<ServiceSpec['task']>;
  readonly mode?: Init<ServiceSpec>['mode'];
  readonly endpoint?: Init<ServiceSpec>['endpoint'];
};

const requestOf = (request: Request) => GetDrainEffectsRequest.create({ nodeId: 'n1', ...request });

/** Services start on n1, which is the node to drain. */
async function open(services: Readonly<Record<string, Extra>>, seed = 1n) {
  const cluster = await MovingCluster.withDb({ replicas: 0, volume: 'unused' }, seed);
  cluster.onStart = () => undefined;
  const setOthers = async (availability: NodeSpecAvailability): Promise<void> => {
    for (const id of ['n2', 'n3']) await cluster.setNode(id, { availability });
  };
  await setOthers(PAUSE);
  await cluster.write((tx) => {
    const spec = { annotations: { name: 'host' }, driverConfig: { name: 'host' } };
    tx.networks.create(Network.create({ id: 'host', spec }));
    for (const id of ['n1', 'n2', 'n3']) {
      const node = tx.nodes.get(id) ?? assert.fail();
      const { engine } = node.description ?? {};
      const plugins = [...(engine?.plugins ?? []), { type: 'Network', name: 'host' }];
      const description = NodeDescription.create({
        ...node.description,
        engine: { ...engine, plugins },
      });
      tx.nodes.update({ ...node, description });
    }
    updatePolicy(tx, 'pinned', { mode: VolumeMode.PINNED }, cluster.env.newId);
  });
  for (const [name, { task, endpoint, mode, ...options }] of Object.entries(services)) {
    const base = specOf(name, options.volume === undefined ? { mounts: [], ...options } : options);
    const spec = ServiceSpec.create({
      ...base,
      ...(mode && { mode }),
      endpoint,
      task: { ...base.task, ...task },
    });
    await cluster.during(cluster.stage.leader().control.ask('operator', 'CreateService', { spec }));
  }
  await cluster.pass(20);
  await setOthers(ACTIVE);
  await cluster.pass(5);
  return {
    cluster,
    setOthers,
    ask: (request: Request = {}) =>
      cluster.during(cluster.stage.leader().drainChecks().drainEffects(requestOf(request))),
    drain: async (request: Request = {}): Promise<void> => {
      await cluster.write((tx) => beginDrain(tx, requestOf(request), cluster.env.newId));
      await cluster.pass(120);
    },
  };
}

const together = {
  ...STACK,
  'com.skein.data-group': 'store',
  'com.skein.data-group.one-host': 'true',
};

const KINDS: readonly Readonly<Record<string, Extra>>[] = [
  { plain: { replicas: 2 } },
  { follows: { volume: 'data' } },
  { stays: { volume: 'pinned' } },
  { bound: { constraints: ['node.id==n1'] } },
  { 'bound-data': { volume: 'logs', constraints: ['node.id==n1'] } },
  { choosy: { constraints: ['node.id!=n3'] } },
  { once: { task: { restart: { condition: RestartPolicyRestartCondition.NONE } } } },
  { agent: { replicas: 'global' } },
  { lone: { replicas: 'global', constraints: ['node.id==n1'] } },
  { port: { endpoint: HOST_PORT } },
  { 'on-host': { task: { networks: [{ target: 'host' }] } } },
  { store: { volume: 'files', serviceLabels: together }, mate: { serviceLabels: together } },
];

test('[DRN1] [DRN2] [DRN3] each service moves, waits or ends as the leader has said', async () => {
  const scenario = fc.record({
    kinds: fc.subarray([...KINDS], { minLength: 4 }),
    paused: fc.subarray(['n2', 'n3']),
    request: fc.constantFrom<Request>({}, { leaveVolumes: true }, PATCH),
    seed: fc.bigInt({ min: 1n, max: 1000n }),
  });
  const property = fc.property(scenario, async ({ kinds, paused, request, seed }) => {
    const services = Object.fromEntries(kinds.flatMap((kind) => Object.entries(kind)));
    const { cluster, ask, drain } = await open(services, seed);
    for (const id of paused) await cluster.setNode(id, { availability: PAUSE });
    const snapshot = () =>
      cluster.stage.leader().store.head((view) => [
        [...view.nodes.all()],
        [...view.resources.all()],
        view.tasks
          .byNode('n1')
          .map(({ id }) => id)
          .toSorted(),
      ]);
    const before = snapshot();
    const { services: effects } = await ask(request);
    assert.deepEqual(snapshot(), before);

    await drain(request);
    const kept = effects.filter(({ cause }) => cause.includes('cannot move'));
    for (const { service } of kept) assert.deepEqual(cluster.where(service), ['n1'], service);
    if (kept.length > 0) await drain({ leaveVolumes: true });
    const down = Object.keys(services).filter((name) => cluster.where(name).length === 0);
    const stopping = effects.filter(({ fate }) => fate !== MOVES);
    assert.deepEqual(stopping.map(({ service }) => service).toSorted(), down.toSorted());
    assert.ok(
      effects.every(
        ({ fate, isDown, cause }) => isDown === (fate !== MOVES) && isDown === (cause !== ''),
      ),
    );
    const waiting = (list: typeof effects) =>
      list.flatMap(({ service, fate }) =>
        fate === WAITS && services[service]?.replicas !== 'global' ? service : [],
      );
    assert.deepEqual(waiting((await ask(request)).services), waiting(effects));

    await cluster.setNode('n1', { availability: ACTIVE });
    await cluster.pass(60);
    for (const { service, fate } of stopping)
      assert.deepEqual(
        new Set(cluster.where(service)),
        new Set(fate === ENDS ? [] : ['n1']),
        service,
      );
  });
  await fc.assert(property, { numRuns: RUNS_LONG ? 100 : 8 });
});

test('[DRN1] [DRN2] replicas that find no room wait, and their service is not down', async () => {
  const { cluster, ask, drain } = await open({
    port: { replicas: 3, endpoint: HOST_PORT },
    limited: { replicas: 3, task: { placement: { maxReplicas: 1 } } },
  });
  assert.partialDeepStrictEqual((await ask()).services, [
    { service: 'limited', fate: WAITS, isDown: false },
    { service: 'port', fate: WAITS, isDown: false },
  ]);
  await drain();
  assert.deepEqual([cluster.where('port').length, cluster.where('limited').length], [2, 2]);
});

test('[DRN1] a volume that cannot be copied waits, and the loss of a host moves no volume', async () => {
  const { cluster, ask } = await open({ app: { volume: 'data' }, web: {} });
  const fates = async (request?: Request) => (await ask(request)).services.map(({ fate }) => fate);
  assert.deepEqual(
    [await fates(), await fates({ isLost: true })],
    [
      [MOVES, MOVES],
      [WAITS, MOVES],
    ],
  );
  for (const runner of cluster.others()) {
    runner.abilities = { ...runner.abilities, hasRsync: false };
    runner.revive();
  }
  await cluster.pass(10);
  assert.match(
    (await ask()).services[0]?.cause ?? '',
    /^volume data cannot move: node n2 has no rsync.* \(also node n3\)$/,
  );
});

test('[DRN4] an outage needs consent, unless it is for data that the user leaves', async () => {
  const { ask } = await open({
    stays: { volume: 'pinned' },
    bound: { constraints: ['node.id==n1'] },
    web: {},
  });
  const dangers = async (leaveVolumes: boolean) =>
    effectFindings(await ask({ leaveVolumes }), 'n1', leaveVolumes).flatMap(
      ({ dangerous, service }) => (dangerous ? service : []),
    );
  assert.deepEqual([await dangers(false), await dangers(true)], [['bound', 'stays'], ['bound']]);
});

test('[DRN5] an idle service is named if the node is its only place, and needs no consent', async () => {
  const nightly = {
    mode: { case: 'replicatedJob', value: {} },
    serviceLabels: { [SCHEDULE_LABEL]: '0 3 29 2 *' },
  } as const;
  const { cluster, ask, drain } = await open({
    bound: { ...nightly, constraints: ['node.id==n1'] },
    elsewhere: { ...nightly, constraints: ['node.id==n2'] },
    free: nightly,
    nowhere: { ...nightly, constraints: ['node.id==none'] },
    follows: { volume: 'data' },
    stays: { volume: 'pinned' },
    lone: { replicas: 'global', constraints: ['node.id==n1'] },
  });
  await cluster.write((tx) => {
    for (const name of ['follows', 'stays', 'lone']) {
      const service = tx.services.byName(name) ?? assert.fail();
      tx.services.update({ ...service, spec: stoppedSpec(service.spec) });
    }
  });
  await cluster.pass(20);
  const findings = async (request?: Request) =>
    effectFindings(await ask(request), 'n1', false).map(({ text, dangerous }) => [text, dangerous]);
  const until = 'until node n1 is active again';
  const constrained = `${until}: no other active node meets its constraints (node.id==n1)`;
  const expected = [
    [`job bound cannot run ${constrained}`, false],
    [`service lone cannot start ${constrained}`, false],
    [`service stays cannot start ${until}: volume pinned is on this node (mode pinned)`, false],
  ];
  assert.deepEqual(await findings(), expected);
  assert.deepEqual(
    (await ask({ isLost: true })).services.map(({ service }) => service),
    ['bound', 'follows', 'lone', 'stays'],
  );
  await drain();
  assert.deepEqual(await findings(), expected);
});

test('[PAT20] a task waits for its address only during a patch', async () => {
  const { cluster, drain } = await open({ port: { endpoint: HOST_PORT } });
  const kept = () =>
    cluster.stage.store.view((view) => keptAddressesOf(view, cluster.service('port')?.id ?? ''));
  await drain(PATCH);
  await drain(PATCH);
  assert.match(cluster.errorOf('port'), /reached at the address of node n1/);
  await cluster.setNode('n1', { availability: ACTIVE });
  await cluster.pass(30);
  assert.deepEqual([cluster.where('port'), kept()], [['n1'], []]);
  await drain(PATCH);
  await drain();
  assert.deepEqual([cluster.where('port').length, kept()], [1, []]);
});

test('[PAT3] [PAT20] the leader offers the moves to standbys that it would accept, with their longest grace period', async () => {
  const slow = specOf('worker', { volume: 'data' }).task.runtime;
  assert(slow?.case === 'container');
  const runtime = { ...slow, value: { ...slow.value, stopGracePeriod: { seconds: 3600 } } };
  const { cluster, ask } = await open({
    app: { volume: 'data', serviceLabels: STACK },
    worker: { volume: 'data', serviceLabels: STACK, task: { runtime } },
    stays: { volume: 'pinned', serviceLabels: STACK },
    both: { volume: 'logs', also: 'pinned', serviceLabels: STACK },
    port: { volume: 'certificates', endpoint: HOST_PORT },
    once: {
      volume: 'import',
      task: { restart: { condition: RestartPolicyRestartCondition.NONE } },
    },
  });
  const settings = VolumeSettings.create({ copies: { count: 1, every: { seconds: 20 } } });
  await cluster.write((tx) =>
    updatePolicy(
      tx,
      'stack:shop',
      { settings, coverage: StackCoverage.create() },
      cluster.env.newId,
    ),
  );
  for (const name of ['certificates', 'import']) await cluster.setCopies(1, name);
  await cluster.pass(180);
  const { id, standbys } = cluster.record('data');
  assert.deepEqual((await ask(PATCH)).moves, [
    {
      volumeIds: [id],
      nodeId: standbys[0]?.place?.nodeId,
      stopGracePeriod: { seconds: 3600, nanos: 0 },
      slowestService: 'worker',
    },
  ]);
  assert.equal((await ask({ leaveVolumes: true })).moves.length, 2);
});
