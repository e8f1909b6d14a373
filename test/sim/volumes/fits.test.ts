/**
 * Whether a task fits a node, as the drain's plan, the rebalancer, a volume's move and the console answer it, compared
 * with what the scheduler then does. The service `web` runs on n1, and n2 is the only other node that may take it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planRebalance } from '../../../src/main/orchestration/leader/rebalance/planning.ts';
import { beginDrain } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { updatePolicy } from '../../../src/main/workloads/volumes/stored.ts';
import { encodeSpec } from '../../../src/shared/client/deploy/steps.ts';
import { IMAGE_ENDPOINT_PLUGIN } from '../../../src/shared/model/images/stored-images.ts';
import { diskPlugin } from '../../../src/shared/model/nodes/disk-space.ts';
import { WIREGUARD_TUNNEL } from '../../../src/shared/model/nodes/engines.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import { type Plugin, RUNTIME_LABEL } from '../../../src/shared/model/nodes/plugins.ts';
import {
  type HostOffer,
  hostOfferPlugins,
  refusalPlugin,
} from '../../../src/shared/model/placement/host-offer.ts';
import { HOST_ACCESS_LABEL } from '../../../src/shared/model/tasks/host-access.ts';
import { one, readCompose, withFiles } from '../../../src/shared/stack/testing/compose.ts';
import { GetDrainEffectsRequest, TaskFate } from '../../../src/shared/wire/gen/consequences.ts';
import {
  NetworkSpec,
  NodeSpecAvailability,
  ServiceSpec,
} from '../../../src/shared/wire/gen/specs.ts';
import { UpdateConfigUpdateOrder } from '../../../src/shared/wire/gen/types.ts';
import { VolumeMode } from '../../../src/shared/wire/gen/volume_records.ts';
import { unplaceableWarnings } from '../../../src/workers/http/console/unplaceable.ts';
import { FILTERS } from '../../../src/shared/model/placement/filters.ts';
import { RUNS_LONG } from '../../support/long.ts';
import { specOf } from './cluster.ts';
import type { SimulatedEngine } from './engine.ts';
import { MovingCluster } from './moving-cluster.ts';

const { ACTIVE, PAUSE } = NodeSpecAvailability;

type Traits = Partial<Pick<SimulatedEngine, 'isSkein' | 'plugins' | 'memoryBytes' | 'platform'>>;

type Case = {
  /** Compose keys of `web`. */
  readonly keys?: string;
  readonly edit?: (spec: ServiceSpec) => ServiceSpec;
  /** The options of an overlay network that all services are on. */
  readonly network?: Readonly<Record<string, string>>;
  readonly n1?: Traits;
  readonly n2?: Traits;
  readonly n3?: Traits;
  /** The node of a second service with the same keys. */
  readonly twinOn?: 'n1' | 'n2' | 'n3';
  readonly isPinned?: true;
  readonly prepare?: (cluster: MovingCluster) => Promise<unknown> | void;
  /** The scheduler's reason. Without one, the task fits. */
  readonly reason?: RegExp;
  /** The reason lies in other tasks or in data, which the console does not count. */
  readonly isCircumstantial?: true;
  /** Runs the case only with a volume, or only without. */
  readonly hasVolume?: boolean;
};

const OVERLAY = { type: 'Network', name: 'overlay' };
const offer = (parts: Partial<HostOffer> = {}): readonly Plugin[] =>
  hostOfferPlugins({
    devices: ['dri'],
    drivers: new Map([['nvidia', ['0']]]),
    cpus: '0-3',
    isRemapped: false,
    ...parts,
  });
const having = (...plugins: readonly Plugin[]): Traits => ({ plugins: [...offer(), ...plugins] });
const offering = (parts: Partial<HostOffer>): Traits => ({ plugins: [...offer(parts)] });
const ENGINE = { isSkein: false };
const WIREGUARD = having(
  { type: FACTS.tunnel, name: WIREGUARD_TUNNEL },
  { type: FACTS.wireGuardKey, name: `${'A'.repeat(43)}=` },
  { type: FACTS.mesh, name: '192.0.2.1:7946' },
);
const ENCRYPTED = { encrypted: '' };
const HOST_PORT = 'ports: [{ target: 80, published: 80, mode: host }]';

const REFUSALS: Readonly<Record<(typeof FILTERS)[number]['name'], Case>> = {
  ready: {
    prepare: (cluster) => cluster.setNode('n2', { availability: PAUSE }),
    reason: /3 nodes not available/,
  },
  'failed disk': {
    prepare: (cluster) => void (cluster.runner('n2').engine.hasDiskFailed = true),
    reason: /disk has failed/,
  },
  engine: { n2: having({ type: FACTS.engineLost, name: 'refused' }), reason: /Engine is down/ },
  resource: {
    keys: 'deploy: { resources: { reservations: { memory: 1G } } }',
    n1: { memoryBytes: 2 ** 31 },
    n2: { memoryBytes: 2 ** 29 },
    reason: /insufficient resources/,
  },
  plugin: {
    keys: 'logging: { driver: loki }',
    n2: having({ type: 'Log', name: 'local' }),
    reason: /missing plugin/,
  },
  runtime: {
    keys: `deploy: { labels: { ${RUNTIME_LABEL}: docker } }`,
    n2: { ...ENGINE, ...having({ type: FACTS.runtime, name: 'process' }) },
    reason: /no docker runtime/,
  },
  hostSupport: { keys: 'ipc: private', n2: { plugins: [] }, reason: /host access needs/ },
  constraint: {
    keys: 'deploy: { placement: { constraints: [node.id!=n2] } }',
    reason: /constraints not satisfied/,
  },
  platform: {
    edit: (spec) =>
      ServiceSpec.create({
        ...spec,
        task: { ...spec.task, placement: { platforms: [{ architecture: 'arm64' }] } },
      }),
    n1: { platform: { os: 'linux', architecture: 'aarch64' } },
    n2: { platform: { os: 'linux', architecture: 'x86_64' } },
    reason: /unsupported platform/,
  },
  refusesPrivileged: {
    keys: 'privileged: true',
    n2: having(refusalPlugin('privileged')),
    reason: /privileged tasks refused/,
  },
  refusesDevices: {
    keys: 'devices: [/dev/dri]',
    n2: having(refusalPlugin('devices')),
    reason: /devices refused/,
  },
  device: { keys: 'devices: [/dev/dri]', n2: offering({ devices: [] }), reason: /dri missing/ },
  gpu: { keys: 'gpus: all', n2: offering({ drivers: new Map() }), reason: /requested GPUs/ },
  cpuset: { keys: 'cpuset: "3"', n2: offering({ cpus: '0' }), reason: /cpuset 3/ },
  userns: { keys: 'pid: host', n2: offering({ isRemapped: true }), reason: /userns-remap/ },
  storedImage: {
    keys: `image: "127.0.0.1:7949/web@sha256:${'0'.repeat(64)}"`,
    n1: having(IMAGE_ENDPOINT_PLUGIN),
    reason: /cluster's store/,
  },
  portAddress: {
    keys: 'ports: [{ target: 80, published: 80, host_ip: 127.0.0.1, mode: host }]',
    n2: ENGINE,
    reason: /port with an address/,
  },
  hostPort: {
    keys: HOST_PORT,
    twinOn: 'n2',
    reason: /port already in use/,
    isCircumstantial: true,
  },
  maxReplicas: {
    keys: 'deploy: { replicas: 2, placement: { max_replicas_per_node: 1 } }',
    reason: /max replicas/,
    isCircumstantial: true,
    hasVolume: false,
  },
  home: {
    isPinned: true,
    reason: /waiting for volume data/,
    isCircumstantial: true,
    hasVolume: true,
  },
  kind: { network: {}, n2: ENGINE, twinOn: 'n3', reason: /Skein workers/, isCircumstantial: true },
  encryption: {
    network: ENCRYPTED,
    n1: WIREGUARD,
    n3: WIREGUARD,
    twinOn: 'n3',
    reason: /WireGuard/,
    isCircumstantial: true,
  },
  disk: { n2: having(diskPlugin({ kind: 'docker', full: true })), reason: /no disk space/ },
};

/** The rebalancer moves no task with host access, and cannot free a network, because the old task still runs. */
const FITS: Readonly<Record<string, Case & { readonly staysInRebalance?: true }>> = {
  'an ordinary task': {},
  'a task with a device': { keys: 'devices: [/dev/dri]', staysInRebalance: true },
  'a task with a host port': { keys: HOST_PORT },
  'an encrypted network with WireGuard': { network: ENCRYPTED, n1: WIREGUARD, n2: WIREGUARD },
  'a network that leaves the last Docker Engine': {
    network: {},
    n1: ENGINE,
    twinOn: 'n1',
    staysInRebalance: true,
  },
  'an encrypted network that leaves its only host': {
    network: ENCRYPTED,
    staysInRebalance: true,
    hasVolume: false,
  },
  'a task that has chosen its runtime, on a network of the other kind': {
    keys: `deploy: { labels: { ${RUNTIME_LABEL}: docker } }`,
    network: {},
    n2: ENGINE,
  },
};

function webSpec({ keys = '', edit = (spec) => spec }: Case, hasVolume: boolean): ServiceSpec {
  const image = keys.startsWith('image') ? '' : 'image: db, ';
  const file = `services: { web: { ${image}restart: always, ${keys} } }`;
  const spec = edit(one(readCompose([file], withFiles({}))));
  const [own, withData] = [spec.task.runtime, specOf('web', {}).task.runtime];
  assert(own?.case === 'container' && withData?.case === 'container');
  const mounts = hasVolume ? withData.value.mounts : [];
  return ServiceSpec.create({
    ...spec,
    annotations: { ...spec.annotations, name: 'web' },
    task: { ...spec.task, networks: [], runtime: { ...own, value: { ...own.value, mounts } } },
    ...(!hasVolume && { update: { order: UpdateConfigUpdateOrder.START_FIRST } }),
  });
}

async function open(each: Case, hasVolume: boolean): Promise<MovingCluster> {
  const cluster = new MovingCluster(1n, 3);
  cluster.onStart = () => undefined;
  for (const [at, engine] of cluster.engines.entries()) {
    Object.assign(engine, { isSkein: true, ...having() }, [each.n1, each.n2, each.n3][at]);
    engine.plugins = [...engine.plugins, OVERLAY];
    engine.labels = { [HOST_ACCESS_LABEL]: 'true' };
  }
  await cluster.launch();
  const { control } = cluster.stage.leader();
  const driverConfig = { name: 'overlay', options: each.network ?? {} };
  const front = NetworkSpec.create({ annotations: { name: 'front' }, driverConfig });
  const { network } = await cluster.during(
    control.ask('operator', 'CreateNetwork', { spec: front }),
  );
  if (each.isPinned)
    await cluster.write((tx) =>
      updatePolicy(tx, 'data', { mode: VolumeMode.PINNED }, cluster.env.newId),
    );
  const createOn = async (nodeId: string, spec: ServiceSpec): Promise<void> => {
    for (const { id } of cluster.engines)
      await cluster.setNode(id, { availability: id === nodeId ? ACTIVE : PAUSE });
    await cluster.during(control.ask('operator', 'CreateService', { spec }));
    await cluster.pass(10);
    assert.deepEqual(cluster.where(spec.annotations.name), [nodeId]);
    assert.equal(cluster.wanted('web')[0]?.networks.length, each.network ? 1 : 0);
  };
  const attached = (spec: ServiceSpec, name: string): ServiceSpec =>
    ServiceSpec.create({
      ...spec,
      annotations: { ...spec.annotations, name },
      task: { ...spec.task, networks: each.network ? [{ target: network?.id ?? '' }] : [] },
    });
  await createOn('n1', attached(webSpec(each, hasVolume), 'web'));
  if (each.twinOn) await createOn(each.twinOn, attached(webSpec(each, false), 'twin'));
  for (const { id } of cluster.engines)
    await cluster.setNode(id, { availability: id === 'n3' ? PAUSE : ACTIVE });
  // With these, the rebalancer has a reason to take web from n1.
  await cluster.deploy('load', { mounts: [], replicas: 4, constraints: ['node.id==n1'] });
  await each.prepare?.(cluster);
  await cluster.pass(10);
  return cluster;
}

function isRebalanced(cluster: MovingCluster): boolean {
  const options = { serviceIds: [cluster.service('web')?.id ?? ''], explainsAll: false };
  const pieces = planRebalance(cluster.stage.leader().store, { ...options, movesMax: 1 });
  for (;;) {
    const { done, value } = pieces.next();
    if (done === true) return value.moves.length > 0;
  }
}

function consoleWarnings(cluster: MovingCluster): readonly string[] {
  const spec = encodeSpec(ServiceSpec, cluster.service('web')?.spec ?? assert.fail());
  const steps = [{ op: 'create', kind: 'service', name: 'web', id: 'web', spec } as const];
  return cluster.stage.store.view((view) =>
    unplaceableWarnings({ steps }, [...view.nodes.all()], [...view.networks.all()]),
  );
}

async function compare(each: (typeof FITS)[string], hasVolume: boolean): Promise<void> {
  const cluster = await open(each, hasVolume);
  const fits = each.reason === undefined;
  if (!hasVolume)
    assert.equal(isRebalanced(cluster), fits && !each.staysInRebalance, 'the rebalancer');
  const request = GetDrainEffectsRequest.create({ nodeId: 'n1' });
  const plan = await cluster.during(cluster.stage.leader().drainChecks().drainEffects(request));
  const { fate } = plan.services.find(({ service }) => service === 'web') ?? assert.fail();

  await cluster.write((tx) => beginDrain(tx, request, cluster.env.newId));
  await cluster.pass(60);
  const errors = cluster.wanted('web').map(({ status }) => status.err);
  const hasMoved = cluster.wanted('web').every(({ nodeId }) => nodeId === 'n2');
  assert.equal(hasMoved, fits, `the scheduler: ${errors.join()}`);
  if (each.reason && hasVolume === (each.hasVolume ?? false))
    assert.match(errors.join(), each.reason);
  assert.equal(fate, fits ? TaskFate.MOVES : TaskFate.WAITS, "the drain's plan");
  if (hasVolume) assert.equal(cluster.record().home?.nodeId, fits ? 'n2' : 'n1', 'the volume');
  const warnings = fits || each.isCircumstantial ? 0 : 1;
  assert.equal(consoleWarnings(cluster).length, warnings, 'the console');
}

test('[PL87] every filter has a case', () => {
  assert.deepEqual(
    Object.keys(REFUSALS),
    FILTERS.map(({ name }) => name),
  );
});

const CASES = [
  ...Object.entries(REFUSALS).map(
    ([name, each]) => [`the filter "${name}" refuses the node`, each] as const,
  ),
  ...Object.entries(FITS).map(([name, each]) => [`${name} fits`, each] as const),
];

for (const [title, each] of CASES) {
  const both = RUNS_LONG || each.network ? [false, true] : [false];
  for (const hasVolume of each.hasVolume === undefined ? both : [each.hasVolume])
    test(`[PL87] [DRN1] [REB2] all agree that ${title}${hasVolume ? ', with a volume' : ''}`, () =>
      compare(each, hasVolume));
}

test('[PL87] [VMOV6] a volume stays on its kind of node while the other tasks of its network can', async () => {
  const cluster = await open({ network: {}, n1: ENGINE, n3: ENGINE, twinOn: 'n1' }, true);
  await cluster.setNode('n3', { availability: ACTIVE });
  const request = GetDrainEffectsRequest.create({ nodeId: 'n1' });
  await cluster.write((tx) => beginDrain(tx, request, cluster.env.newId));
  await cluster.pass(60);
  assert.deepEqual([cluster.where('web'), cluster.where('twin')], [['n3'], ['n3']]);
});
