import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest, RUNS_LONG } from '../../../../../test/support/long.ts';
import { TEST_SEED } from '../../../../../test/support/seed.ts';
import { fc } from '../../../../../test/support/fast-check.ts';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import type { Store } from '../../../../main/cluster/store/transaction.ts';
import { deepEqual } from '../../../kit/deep-equal.ts';
import { withNeeds } from '../../../model/depends-on.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { readCompose, withFiles } from '../../../stack/testing/compose.ts';
import { Endpoint, Network, Node, Service } from '../../../wire/gen/objects.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import { UpdateStatus, UpdateStatusUpdateState } from '../../../wire/gen/types.ts';
import type { Cluster } from '../../cluster.ts';
import { apply } from '../apply/apply.ts';
import { plan, planDeploy } from './plan.ts';
import type { ClusterState } from '../state.ts';
import type { DesiredStack, Plan } from '../steps.ts';
import { deployStack } from '../testing/deploy.ts';

const FILES = withFiles({ one: 'one', two: 'two' });
const compose = (text: string): DesiredStack => readCompose([text], FILES);

async function inCluster(run: (cluster: Cluster, store: Store) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, (cluster) => run(cluster, socket.store));
}

const everything = (store: Store) =>
  store.view(({ services, networks, secrets, configs }) =>
    [services, networks, secrets, configs].map((table) => [...table.all()]),
  );

const serviceIn = (store: Store, name: string): Service =>
  store.view((view) => view.services.byName(name)) ?? assert.fail(`no service ${name}`);

const patch = (store: Store, name: string, change: Partial<Service>): Promise<void> =>
  store.update((tx) => tx.services.update({ ...serviceIn(store, name), ...change }));

const stepsOf = ({ steps }: Plan): readonly string[] =>
  steps.map(({ op, name }) => `${op} ${name}`);

/** Any service spec, with these published ports and dependencies. */
const specOf = (name: string, ports: readonly number[] = [], needs: readonly string[] = []) =>
  ServiceSpec.create({
    annotations: {
      name,
      labels: withNeeds(
        {},
        needs.map((need) => ({ name: need, condition: 'started' })),
      ),
    },
    task: { runtime: { case: 'container', value: { image: 'x' } } },
    mode: { case: 'replicated', value: { replicas: 1n } },
    endpoint: { ports: ports.map((publishedPort) => ({ publishedPort, targetPort: 80 })) },
  });

const stackOf = (services: readonly ServiceSpec[]): DesiredStack => ({
  ...compose('services: { a: { image: x } }'),
  networks: [],
  services,
});

test('a plan finds every refusal, names each object, and applying it changes nothing', () =>
  inCluster(async (cluster, store) => {
    await cluster.control.CreateService({ spec: specOf('foreign', [9000], ['shop_loop']) });
    await cluster.control.CreateService({ spec: specOf('SHOP_taken') });
    const ipam = { configs: [{ subnet: '10.9.0.0/16' }] };
    await cluster.control.CreateNetwork({ spec: { annotations: { name: 'wide' }, ipam } });
    await deployStack(cluster, compose('services: { api: { image: "a:1" }, agent: { image: x } }'));
    const before = everything(store);
    const written = compose(`
      networks: { narrow: { ipam: { config: [{ subnet: 10.9.1.0/24 }] } }, ingress: { external: true } }
      secrets: { absent: { external: true } }
      configs: { site: { file: one } }
      services:
        api: { image: "a:2" }
        agent: { image: x, deploy: { mode: global } }
        edge: { image: x, ports: ["9000:80"], networks: [narrow, ingress] }
        taken: { image: x }
        vault: { image: x, secrets: [absent], configs: [site] }`);
    const planned = await planDeploy(cluster, {
      ...written,
      configs: written.configs.map((config) => ({ ...config, data: new Uint8Array() })),
      services: [
        ...written.services,
        specOf('shop_loop', [], ['foreign']),
        specOf('shop_big', [70_000]),
        specOf('shop_first', [9001]),
        specOf('shop_second', [9001]),
      ],
    });
    assert.deepEqual(planned.refusals.map(({ code, name }) => `${name} ${code}`).toSorted(), [
      'shop_agent immutable',
      'shop_big invalid',
      'shop_edge conflict',
      'shop_edge port-taken',
      'shop_first port-taken',
      'shop_loop conflict',
      'shop_narrow conflict',
      'shop_second port-taken',
      'shop_site invalid',
      'shop_taken name-taken',
      'shop_vault missing-reference',
    ]);
    assert.ok(planned.refusals.every(({ kind, name, text }) => text.startsWith(`${kind} ${name}`)));
    await assert.rejects(apply(cluster, planned), {
      code: 'refused',
      message: /service shop_agent: service mode change is not allowed; remove it first/,
    });
    assert.deepEqual(everything(store), before);
  }));

const site = (file: string): DesiredStack =>
  compose(`
    secrets: { key: { file: ${file} } }
    configs: { site: { file: ${file} } }
    services: { web: { image: x, secrets: [key], configs: [site], ulimits: { nofile: 10 } } }`);

test('a plan is the same each time, survives JSON, and shows the names that it creates', () =>
  inCluster(async (cluster, store) => {
    for (const file of ['one', 'two']) {
      const planned = await planDeploy(cluster, site(file));
      const text = JSON.stringify(await planDeploy(cluster, site(file)));
      const copy: Plan = JSON.parse(text);
      assert.deepEqual(copy, planned);
      const { services, changes } = await apply(cluster, copy);
      const { id, spec } = serviceIn(store, 'shop_web');
      assert.equal(services[0]?.id, id);
      assert.deepEqual((await planDeploy(cluster, site(file))).steps, []);
      if (file === 'one') continue;
      const { secrets, configs } = containerOf(spec);
      assert.deepEqual(changes.at(-1)?.details, [
        `secrets.secretName: shop_key -> ${secrets[0]?.secretName}`,
        `configs.configName: shop_site -> ${configs[0]?.configName}`,
        'stops first: it has no route, and the project does not build it',
      ]);
    }
  }));

test('a new version of a config with a name of 64 characters gets a valid name', () =>
  inCluster(async (cluster) => {
    for (const file of ['one', 'two']) {
      const desired = site(file);
      const configs = desired.configs.map((config) => ({ ...config, name: 'c'.repeat(64) }));
      await deployStack(cluster, { ...desired, configs, services: [] });
    }
    const { configs } = await cluster.control.ListConfigs({});
    assert.match(configs[0]?.spec.annotations.name ?? '', /^c{55}-[0-9a-f]{8}$/);
  }));

test('a plan knows whether a secret that Docker created has the data, and does not change it', () =>
  inCluster(async (cluster, store) => {
    const annotations = { name: 'shop_key', labels: { 'com.docker.stack.namespace': 'shop' } };
    await cluster.control.CreateSecret({ spec: { annotations, data: Buffer.from('one') } });
    const before = everything(store);
    const actionFor = async (file: string) =>
      (await planDeploy(cluster, site(file))).changes.find(({ kind }) => kind === 'secret')?.action;
    assert.deepEqual([await actionFor('one'), await actionFor('two')], ['unchanged', 'created']);
    assert.deepEqual(everything(store), before);
  }));

const withTargets = (secret: string, config: string): DesiredStack =>
  compose(`
        secrets: { key: { file: one } }
        configs: { site: { file: one } }
        services:
          web:
            image: x
            secrets: [{ source: key, target: ${secret} }]
            configs: [{ source: site, target: ${config} }]`);

test('the absolute form of a default secret or config target is no change', () =>
  inCluster(async (cluster) => {
    await deployStack(cluster, withTargets('key', 'site'));
    const stepsFor = async (secret: string) =>
      stepsOf(await planDeploy(cluster, withTargets(secret, '/site')));
    assert.deepEqual(await stepsFor('/run/secrets/key'), []);
    assert.deepEqual(await stepsFor('/key'), ['update shop_web']);
  }));

const pair = (tag: number, replicas = 1): DesiredStack =>
  compose(
    `services: { a: { image: "a:${tag}" }, b: { image: "b:${tag}", deploy: { replicas: ${replicas} } } }`,
  );

test('a plan is refused before any change when a service has changed since, but not for a new status', () =>
  inCluster(async (cluster, store) => {
    await deployStack(cluster, pair(1));
    const outdated = await planDeploy(cluster, pair(2));
    const { id: serviceId, meta, spec } = serviceIn(store, 'shop_b');
    const changed = withContainer(spec, { image: 'b:7' });
    await cluster.control.UpdateService({ serviceId, serviceVersion: meta.version, spec: changed });
    const before = everything(store);
    await assert.rejects(apply(cluster, outdated), {
      code: 'refused',
      message: /shop_b has changed/,
    });
    assert.deepEqual(everything(store), before);

    // The leader writes b's status while a is being updated.
    const UpdateService: Cluster['control']['UpdateService'] = async (request) => {
      const response = await cluster.control.UpdateService(request);
      await patch(store, 'shop_b', { updateStatus: UpdateStatus.create({ message: 'news' }) });
      return response;
    };
    await deployStack({ ...cluster, control: { ...cluster.control, UpdateService } }, pair(2));
    assert.equal(containerOf(serviceIn(store, 'shop_b').spec).image, 'b:2');
  }));

for (const replicas of [1, 2]) {
  test(`a deploy that ${replicas === 1 ? 'changes nothing' : 'only scales'} resumes a paused update and keeps its rollback`, () =>
    inCluster(async (cluster, store) => {
      await deployStack(cluster, pair(1));
      await deployStack(cluster, pair(2));
      const updateStatus = UpdateStatus.create({ state: UpdateStatusUpdateState.PAUSED });
      await patch(store, 'shop_b', { updateStatus });
      const { changes, services } = await deployStack(cluster, pair(2, replicas));
      assert.equal(changes.at(-1)?.details?.at(-1), 'resume the paused update');
      assert.deepEqual(
        services.map(({ acceptsRollback }) => acceptsRollback),
        [true, false],
      );
      const { updateStatus: status, previousSpec = assert.fail() } = serviceIn(store, 'shop_b');
      assert.deepEqual([status, containerOf(previousSpec).image], [undefined, 'b:1']);
    }));
}

/** A leader's allocator that is as slow as it can be: it acts only after a client has looked at the service. */
function withLateAllocator(cluster: Cluster, store: Store) {
  const allocate = async (): Promise<void> => {
    for (const { spec, endpoint: old } of store.view((view) => [...view.services.all()])) {
      const endpoint = Endpoint.create({ ports: spec.endpoint?.ports ?? [] });
      if (!deepEqual(old, endpoint)) await patch(store, spec.annotations.name, { endpoint });
    }
  };
  const GetService: Cluster['control']['GetService'] = async (request) => {
    const response = await cluster.control.GetService(request);
    await allocate();
    return response;
  };
  return { allocate, late: { ...cluster, control: { ...cluster.control, GetService } } };
}

test('a port moves in one update of each service; only an exchange takes a third', () =>
  inCluster(async (cluster, store) => {
    const { allocate, late } = withLateAllocator(cluster, store);
    const stepsFor = async (...services: ServiceSpec[]): Promise<readonly string[]> => {
      const planned = await planDeploy(cluster, stackOf(services), { prune: true });
      await apply(late, planned);
      await allocate();
      return stepsOf(planned);
    };
    await stepsFor(specOf('web', [8080]));
    assert.deepEqual(await stepsFor(specOf('proxy', [8080]), specOf('web', [8081])), [
      'update web',
      'await-ports web',
      'create proxy',
    ]);
    assert.deepEqual(await stepsFor(specOf('proxy', [8081]), specOf('web', [8080])), [
      'release-ports web',
      'await-ports web',
      'update proxy',
      'await-ports proxy',
      'update web',
    ]);
    // Without the release, the allocator would leave 8080 to the port that has lost its number.
    assert.deepEqual(await stepsFor(specOf('proxy', [8080]), specOf('web', [0])), [
      'release-ports web',
      'await-ports web',
      'update proxy',
      'update web',
    ]);
    assert.deepEqual(await stepsFor(specOf('any', [0]), specOf('fixed', [30_000])), [
      'create fixed',
      'create any',
      'remove proxy',
      'remove web',
    ]);
  }));

const NAMES = ['a', 'b', 'c', 'd', 'e'];

/** Some of the services in any order, without a circle, and each of four ports with at most one of them. */
const anyStack = fc
  .record({
    ranked: fc.shuffledSubarray(NAMES),
    owners: fc.array(fc.constantFrom(...NAMES), { minLength: 4, maxLength: 4 }),
    needs: fc.array(fc.subarray(NAMES), { minLength: 5, maxLength: 5 }),
  })
  .map(({ ranked, owners, needs }) =>
    ranked
      .map((name, rank) => {
        const ports = owners.flatMap((owner, at) => (owner === name ? [8000 + at] : []));
        return specOf(
          name,
          ports,
          ranked.slice(0, rank).filter((other) => needs[rank]?.includes(other)),
        );
      })
      .toSorted((a, b) => a.annotations.name.localeCompare(b.annotations.name)),
  );

test('the control API accepts every step between any two arrangements of ports and dependencies', (t) =>
  inCluster(async (cluster, store) => {
    const { allocate, late } = withLateAllocator(cluster, store);
    const seed = Number(TEST_SEED);
    t.diagnostic(`seed ${seed}`);
    for (const services of await fc.sample(anyStack, {
      seed,
      numRuns: RUNS_LONG ? 40 : 15,
    })) {
      await deployStack(late, stackOf(services));
      await allocate();
      const again = await planDeploy(cluster, stackOf(services), { prune: true });
      assert.deepEqual([again.refusals, again.steps], [[], []]);
    }
  }));

/** A chain of services in which each depends on the next and takes over the port of the one before. */
function rotationCost(size: number, times: number): number {
  const chain = (shift: number): readonly ServiceSpec[] =>
    Array.from({ length: size }, (_, at) =>
      specOf(`s${at}`, [1000 + ((at + size - shift) % size)], at + 1 < size ? [`s${at + 1}`] : []),
    );
  const desired = stackOf(chain(1));
  const { label, value } = desired.owner;
  const current: ClusterState = {
    networks: [Network.create({ id: 'ingress', spec: { ingress: true } })],
    services: chain(0).map((spec, at) => {
      const labels = { ...spec.annotations.labels, [label]: value };
      return Service.create({
        id: `id${at}`,
        spec: { ...spec, annotations: { ...spec.annotations, labels } },
      });
    }),
    secrets: [],
    configs: [],
    nodes: [],
    managers: [],
    oldTasks: [],
    matchingSecrets: [],
    volumeModes: new Map(),
  };
  const before = process.threadCpuUsage();
  for (let time = 0; time < times; time += 1) {
    assert.equal(plan(desired, current).steps.filter(({ op }) => op === 'update').length, size);
  }
  const { user, system } = process.threadCpuUsage(before);
  return user + system;
}

/** How often a plan reads a node, beside so many services of other stacks. */
function nodeReadsBeside(others: number): number {
  let reads = 0;
  const node = new Proxy(Node.create({ id: 'node', description: {} }), {
    get: (target, key) => {
      reads += 1;
      return Reflect.get(target, key);
    },
  });
  const { refusals } = plan(compose('services: { web: { image: x } }'), {
    networks: [],
    services: Array.from({ length: others }, (_, at) =>
      Service.create({ id: `id${at}`, spec: specOf(`other${at}`) }),
    ),
    secrets: [],
    configs: [],
    nodes: [node],
    managers: [],
    oldTasks: [],
    matchingSecrets: [],
    volumeModes: new Map(),
  });
  assert.deepEqual(refusals, []);
  return reads;
}

test('a plan does not examine the nodes for each service of other stacks', () => {
  assert.equal(nodeReadsBeside(20), nodeReadsBeside(1));
});

longTest('a plan of 5,000 services costs about as much as 20 plans of 250', (t) => {
  const [small, large] = [5 * rotationCost(250, 4), rotationCost(5000, 1)];
  t.diagnostic(`${small} and ${large} microseconds of CPU`);
  assert.ok(large < 4 * small);
});

test('a plan is refused when a service that it leaves alone or removes has changed since', () =>
  inCluster(async (cluster, store) => {
    await deployStack(cluster, pair(1));
    const leaves = await planDeploy(cluster, pair(1));
    const prunes = await planDeploy(cluster, compose('services: {}'), { prune: true });
    await deployStack(cluster, pair(2));
    const before = everything(store);
    for (const outdated of [leaves, prunes]) {
      await assert.rejects(apply(cluster, outdated), { code: 'refused', message: /has changed/ });
    }
    assert.deepEqual(everything(store), before);
  }));
