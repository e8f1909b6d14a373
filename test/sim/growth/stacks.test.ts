/** Many small stacks: a task costs about as much in a cluster with three times as many. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plan } from '../../../src/shared/client/deploy/plan/plan.ts';
import type { ClusterState } from '../../../src/shared/client/deploy/state.ts';
import { decodeSpec } from '../../../src/shared/client/deploy/steps.ts';
import { concurrencyOf } from '../../../src/shared/model/data/data-sharing.ts';
import { FEATURE_NAMES } from '../../../src/shared/model/features.ts';
import { withNetworkTargets } from '../../../src/shared/client/references.ts';
import { readStack } from '../../../src/shared/stack/in-memory.ts';
import { Cluster } from '../../../src/shared/wire/gen/objects.ts';
import { ManagerFeatures } from '../../../src/shared/wire/gen/operations.ts';
import { NetworkSpec, ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { Work } from './counts.ts';
import { Manager } from './manager.ts';
import { inVirtualTime, spread } from './time.ts';
import { visitsDuring } from './visits.ts';
import { Worker } from './worker.ts';

const FACTOR = 3;
const GROWTH_MAX = 1.2;
const STACKS = 12;

type Shape = {
  /** The services of a Compose file. */
  readonly services: (stack: string) => Readonly<Record<string, object>>;
  readonly nodes: (times: number) => number;
  readonly isBurst?: true;
};
type Stack = { readonly network: NetworkSpec; readonly services: readonly ServiceSpec[] };
type Cost = { readonly 'objects visited': Work; readonly 'bytes sent': Work };

const APP = { image: 'app', deploy: { replicas: 5 } };
const plain = () => ({ a: APP, b: APP, c: APP, d: APP, e: APP });
const full = (stack: string) => ({
  ...plain(),
  a: {
    ...APP,
    healthcheck: { test: ['CMD', 'true'] },
    'x-skein': { routes: [{ host: `${stack}.test`, port: 80, tls: 'off' }] },
  },
  d: { image: 'backup', volumes: ['data:/data:ro'] },
  e: { image: 'database', volumes: ['data:/data'] },
});

const SHAPES: Readonly<Record<string, Shape>> = {
  'plain stacks, created at once': { services: plain, nodes: () => 5, isBurst: true },
  'stacks with a route and a volume, created at once': {
    services: full,
    nodes: () => 5,
    isBurst: true,
  },
  'stacks with a route and a volume, created one by one': { services: full, nodes: () => 5 },
  // Each node of a network gets all its tasks, so a stack must reach as many nodes at both sizes. In a burst it does not.
  'nodes and plain stacks, created one by one': { services: plain, nodes: (times) => 25 * times },
};

const EMPTY: ClusterState = {
  networks: [],
  secrets: [],
  configs: [],
  services: [],
  nodes: [],
  oldTasks: [],
  matchingSecrets: [],
  managers: [ManagerFeatures.create({ leader: true, features: FEATURE_NAMES })],
  volumeModes: new Map(),
};

/** What a deploy creates. Its own listings read the whole cluster, so it is planned against an empty one. */
function stackOf(shape: Shape, name: string): Stack {
  const text = JSON.stringify({ services: shape.services(name), volumes: { data: {} } });
  const { steps } = plan(readStack({ name, files: { 'compose.yaml': text } }), EMPTY);
  const [network, ...services] = steps.map((step) =>
    step.op === 'create' ? step.spec : assert.fail(step.op),
  );
  return {
    network: decodeSpec(NetworkSpec, network ?? assert.fail('the plan is refused')),
    services: services.map((spec) => decodeSpec(ServiceSpec, spec)),
  };
}

async function create({ client: { control } }: Manager, stack: Stack): Promise<void> {
  const { network } = await control.CreateNetwork({ spec: stack.network });
  const id = network?.id ?? assert.fail();
  for (const spec of stack.services)
    await control.CreateService({ spec: withNetworkTargets(spec, () => id) });
}

const costOf = (shape: Shape, times: number): Promise<Cost> =>
  inVirtualTime(async (world) => {
    const manager = new Manager(world);
    const { store } = manager.stage;
    const workers = Array.from(
      { length: shape.nodes(times) },
      (_, i) => new Worker(i, world, manager),
    );
    const stacks = Array.from({ length: STACKS * times }, (_, i) => stackOf(shape, `stack${i}`));
    await manager.lead();
    await spread(world, [Cluster.create({ id: 'cluster' })], async (cluster) => {
      await store.update((tx) => tx.clusters.create(cluster));
      await Promise.all(workers.map((worker) => worker.join()));
      // From now on the problems are kept current, as for an alert.
      await manager.client.problems.ListProblems({});
    });
    manager.traffic.clear();
    const visits = await visitsDuring(store, () =>
      spread(world, shape.isBurst ? [stacks] : stacks.map((stack) => [stack]), (some) =>
        Promise.all(some.map((stack) => create(manager, stack))),
      ),
    );
    const bytes = new Map([...manager.traffic].filter(([name]) => name.endsWith(' bytes')));
    const replicas = stacks.flatMap(({ services }) => services).map(concurrencyOf);
    assert.equal(
      store.view((view) => view.tasks.byState(TaskState.RUNNING).length),
      sum(replicas),
    );
    for (const worker of workers) worker.disconnect();
    manager.stop();
    await world.pass(1000);
    return { 'objects visited': visits, 'bytes sent': bytes };
  });

const sum = (counts: Iterable<number>): number => [...counts].reduce((a, b) => a + b, 0);

function grownMost(small: Work, large: Work): string {
  const excess = (name: string): number => (large.get(name) ?? 0) - FACTOR * (small.get(name) ?? 0);
  return [...large.keys()]
    .toSorted((a, b) => excess(b) - excess(a))
    .slice(0, 8)
    .map((name) => `${small.get(name) ?? 0} to ${large.get(name)}: ${name}`)
    .join('\n');
}

for (const [title, shape] of Object.entries(SHAPES)) {
  test(`a task costs at most a fifth more among three times as many ${title} [LEAD22]`, async (t) => {
    const [small, large] = [await costOf(shape, 1), await costOf(shape, FACTOR)];
    for (const what of ['objects visited', 'bytes sent'] as const) {
      const [before, after] = [sum(small[what].values()), sum(large[what].values())];
      const growth = after / before / FACTOR;
      const text = `${what}: ${before} to ${after}, ${growth.toFixed(2)} times for each task`;
      t.diagnostic(text);
      assert.ok(growth <= GROWTH_MAX, `${text}\n${grownMost(small[what], large[what])}`);
    }
  });
}
