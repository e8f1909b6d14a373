/** The swarm's objects through Docker's API, over the real control API. engine-managers.test.ts compares with Docker. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import { everyField } from '../src/shared/docker-api/testing/every-field.ts';
import { HOST_ACCESS_CONSTRAINT } from '../src/shared/model/tasks/host-access.ts';
import { containerOf } from '../src/shared/spec/edit.ts';
import { Cluster, Node, Secret } from '../src/shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../src/shared/wire/gen/specs.ts';
import { type Answer, type DockerApiOptions, serveDockerApi } from './support/docker-api.ts';

const CLUSTER = Cluster.create({
  id: 'cluster',
  spec: {
    annotations: { name: 'default', labels: { 'com.skein.engine-managers': 'allowed' } },
    raft: { snapshotInterval: 100, electionTick: 10, heartbeatTick: 1 },
    encryptionConfig: { autoLockManagers: true },
  },
  rootCa: { joinTokens: { worker: 'worker-token', manager: 'manager-token' } },
});

const NODE = Node.create({
  id: 'node1',
  spec: { annotations: { labels: { 'com.skein.former-manager': 'true' } }, membership: 1 },
  description: { hostname: 'w1' },
});

async function open(options: DockerApiOptions = {}) {
  const stack = new AsyncDisposableStack();
  const unlocked: Uint8Array[] = [];
  const Unlock = ({ unlockKey }: { readonly unlockKey: Uint8Array }) => {
    unlocked.push(unlockKey);
    return {};
  };
  const socket = stack.use(
    await openControlSocket({ cluster: CLUSTER, nodes: [NODE], operations: { Unlock } }),
  );
  const { call, cluster } = stack.use(await serveDockerApi(socket.path, options));
  const ok = async (...request: Parameters<typeof call>): Promise<Answer['json']> => {
    const { status, text, json } = await call(...request);
    assert.ok(status < 300, `${request[0]}: ${text}`);
    return json;
  };
  /** Sends a body for the current version. `path` may have a version prefix. */
  const update = async (path: string, body: unknown, query = '', headers = {}) => {
    const { Version } = await ok(`GET ${path}`);
    return ok(`POST ${path}/update?version=${Version.Index ?? 0}${query}`, body, headers);
  };
  const stored = (name: string): ServiceSpec =>
    socket.store.view(({ services }) => services.byName(name)?.spec) ?? assert.fail(name);
  const { store } = socket;
  const dispose = (): Promise<void> => stack.disposeAsync();
  return { call, ok, update, stored, store, cluster, unlocked, [Symbol.asyncDispose]: dispose };
}

const web = (container: object = {}, more: object = {}) => ({
  Name: 'web',
  TaskTemplate: { ContainerSpec: { Image: 'nginx', ...container } },
  ...more,
});

test('a service with every field is returned as it was sent', async () => {
  await using api = await open();
  const { Id: network } = await api.ok('POST /networks/create', { Name: 'n', Driver: 'overlay' });
  const { ID: secretId } = await api.ok('POST /secrets/create', { Name: 'p', Data: 'eA==' });
  const { ID: configId } = await api.ok('POST /configs/create', { Name: 'p', Data: 'eA==' });
  const references = { network, name: 'p', secretId, configId };
  await api.ok('POST /services/create', everyField({ ...references, network: 'n' }));
  assert.deepEqual((await api.ok('GET /v1.24/services/full')).Spec, everyField(references));
});

test('an old client keeps the fields of newer versions, and removes those it knows', async () => {
  await using api = await open();
  const mount = { Type: 'volume', Source: 'data', Target: '/data' };
  const container = {
    Env: ['A=1'],
    CapabilityDrop: ['ALL'],
    OomScoreAdj: 5,
    Privileges: { NoNewPrivileges: true },
    Healthcheck: { Test: ['CMD', 'true'], StartInterval: 2e9 },
    Mounts: [{ ...mount, VolumeOptions: { Subpath: 'sub', NoCopy: true } }],
  };
  const Resources = { Limits: { Pids: 9, MemoryBytes: 8 << 20 }, SwapBytes: -1 };
  const { TaskTemplate } = web(container);
  await api.ok('POST /services/create', web({}, { TaskTemplate: { ...TaskTemplate, Resources } }));
  const old = web({ Healthcheck: { Test: ['CMD', 'false'] }, Mounts: [mount] });
  const shown = async () => (await api.ok('GET /services/web')).Spec.TaskTemplate;

  await api.update('/v1.40/services/web', old);
  const kept = await shown();
  assert.deepEqual(kept.Resources, { Limits: { Pids: 9 }, SwapBytes: -1 });
  assert.deepEqual(kept.ContainerSpec, {
    Image: 'nginx',
    Isolation: 'default',
    CapabilityDrop: ['ALL'],
    OomScoreAdj: 5,
    Privileges: { CredentialSpec: null, SELinuxContext: null, NoNewPrivileges: true },
    Healthcheck: { Test: ['CMD', 'false'], StartInterval: 2e9 },
    Mounts: [{ ...mount, VolumeOptions: { Subpath: 'sub' } }],
  });

  await api.update('/v1.52/services/web', old);
  const removed = await shown();
  assert.equal(removed.Resources, undefined);
  assert.deepEqual(removed.ContainerSpec, {
    ...old.TaskTemplate.ContainerSpec,
    Isolation: 'default',
  });
});

const VOLUME = { Type: 'volume', Source: 'data', Target: '/data' };
const WITH_SETTINGS = {
  Name: 'web',
  Labels: { 'com.skein.pull': 'missing', tier: 'front' },
  TaskTemplate: {
    ContainerSpec: {
      Image: 'nginx',
      Labels: { 'com.skein.host.privileged': 'true' },
      Mounts: [{ ...VOLUME, VolumeOptions: { Labels: { 'com.skein.volume.mode': 'pinned' } } }],
    },
    Placement: { Constraints: [HOST_ACCESS_CONSTRAINT] },
  },
};

test("a spec that does not mention Skein's settings keeps them, and replaces no task", async () => {
  await using api = await open();
  await api.ok('POST /services/create', WITH_SETTINGS);
  const { task } = api.stored('web');
  const answer = await api.update('/services/web', web({ Mounts: [VOLUME], Privileges: {} }));
  assert.deepEqual(answer, { Warnings: null });
  assert.deepEqual(api.stored('web').task, task);
  assert.deepEqual(api.stored('web').annotations.labels, { 'com.skein.pull': 'missing' });

  const Labels = { 'com.skein.host.privileged': '' };
  await api.update('/services/web', web({ Labels }, { Labels: { 'com.skein.pull': '' } }));
  assert.deepEqual(api.stored('web').annotations.labels, {});
  assert.deepEqual(containerOf(api.stored('web')).labels, {});
  assert.equal(api.stored('web').task.placement, undefined);
});

test("an edit removes one of Skein's labels if it changes nothing else, and warns otherwise", async () => {
  await using api = await open();
  await api.ok('POST /services/create', WITH_SETTINGS);
  const { Spec } = await api.ok('GET /services/web');
  const { Warnings } = await api.update('/services/web', { ...Spec, Labels: { tier: 'back' } });
  assert.match(Warnings.join(), /^kept the label com\.skein\.pull, /);
  assert.equal(api.stored('web').annotations.labels['com.skein.pull'], 'missing');
  await api.update('/services/web', { ...Spec, Labels: { tier: 'back' } });
  assert.deepEqual(api.stored('web').annotations.labels, { tier: 'back' });
});

test('a repeated deploy of a read-only socket mount changes nothing', async () => {
  await using api = await open();
  const path = '/var/run/docker.sock';
  const Labels = { 'com.skein.docker-socket': 'read-only' };
  const container = { Mounts: [{ Type: 'bind', Source: path, Target: path }] };
  await api.ok('POST /services/create', web(container, { Labels }));
  const before = api.stored('web');
  for (const more of [{ Labels }, {}]) {
    await api.update('/services/web', web({ ...container, DNSConfig: {} }, more));
    assert.deepEqual(api.stored('web'), before);
  }
});

test('a client that drops the labels does not get the full socket', async () => {
  await using api = await open();
  const [path, label] = ['/var/run/docker.sock', 'com.skein.docker-socket'];
  const container = { Mounts: [{ Type: 'bind', Source: path, Target: path }] };
  await api.ok('POST /services/create', web(container, { Labels: { [label]: 'read-only' } }));
  const before = api.stored('web');
  const { Spec } = await api.ok('GET /services/web');
  for (const Labels of [undefined, null, {}]) {
    const { Warnings } = await api.update('/services/web', { ...Spec, Labels });
    assert.match(Warnings.join(), /=read-only; .* set it to cluster$/);
    assert.deepEqual(api.stored('web'), before);
  }
  await api.update('/services/web', { ...Spec, Labels: { [label]: 'cluster' } });
  assert.equal(containerOf(api.stored('web')).mounts[0]?.source, path);
});

test('a Compose file that empties a setting also creates the service', async () => {
  await using api = await open();
  const Labels = { 'com.skein.docker-socket': '', own: '' };
  await api.ok('POST /services/create', web({}, { Labels }));
  assert.deepEqual(api.stored('web').annotations.labels, { own: '' });
});

test("Ansible's force counter is accepted above 2^53, and each value forces one update", async () => {
  await using api = await open();
  await api.ok('POST /services/create', web());
  const force = async (counter: string): Promise<number> => {
    const body = `{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"nginx"},"ForceUpdate":${counter}}}`;
    await api.update('/services/web', body);
    return api.stored('web').task.forceUpdate;
  };
  const first = await force('17982812132731234');
  assert.notEqual(first, 0);
  assert.equal(await force('17982812132731234'), first);
  assert.equal(await force(String(first)), first);
  assert.notEqual(await force('17982812132731235'), first);
});

test('registry credentials are never shown, and follow the header, the spec or the previous spec', async () => {
  await using api = await open();
  const auth = (): unknown => containerOf(api.stored('web')).pullOptions?.registryAuth;
  await api.ok('POST /services/create', web(), { 'X-Registry-Auth': 'first' });
  await api.update('/services/web', web({ Env: ['A=1'] }));
  assert.equal(auth(), 'first');
  await api.update('/services/web', web({ Env: ['A=1'] }), '', { 'X-Registry-Auth': 'second' });
  assert.equal(auth(), 'second');
  await api.update('/services/web', web({ Env: ['A=2'] }));
  await api.update('/services/web', web(), '', { 'X-Registry-Auth': 'third' });
  await api.update('/services/web', web({ Env: ['A=3'] }), '&registryAuthFrom=previous-spec');
  assert.equal(auth(), 'second');
  assert.doesNotMatch((await api.call('GET /services/web')).text, /first|second|third/);
});

test('rollback=previous restores the previous spec', async () => {
  await using api = await open();
  await api.ok('POST /services/create', web());
  await api.update('/services/web', web({ Image: 'httpd' }));
  await api.update('/services/web', web({ Image: 'httpd' }), '&rollback=previous');
  const { Spec, UpdateStatus } = await api.ok('GET /services/web');
  assert.equal(Spec.TaskTemplate.ContainerSpec.Image, 'nginx');
  assert.equal(UpdateStatus.State, 'rollback_started');
});

test('networks beside the task template move into it, unless they are stored there', async () => {
  await using api = await open();
  const { Id: target } = await api.ok('POST /networks/create', { Name: 'n', Driver: 'overlay' });
  const sent = web({}, { Networks: [{ Target: 'n' }] });
  await api.ok('POST /v1.24/services/create', sent);
  const { task, networks, ...rest } = api.stored('web');
  assert.deepEqual([task.networks.map((each) => each.target), networks], [[target], []]);
  await api.ok('DELETE /services/web');
  const spec = { ...rest, task: { ...task, networks: [] }, networks: task.networks };
  await api.cluster.control.CreateService({ spec });
  await api.update('/v1.24/services/web', sent);
  assert.deepEqual(api.stored('web'), spec);
});

test('values that Go or the store cannot read are refused with 400', async () => {
  await using api = await open();
  const huge = '{"UpdateConfig":{"Parallelism":18446744073709551615}}';
  for (const [path, body, message] of [
    ['services', [], /cannot unmarshal array into Go value of type swarm\.ServiceSpec$/],
    ['services', web({ Labels: { a: 1 } }), /number into .*ContainerSpec\.Labels of type string$/],
    ['services', web({ StopGracePeriod: 1.5 }), /number 1\.5 into .* of type int64$/],
    ['services', web({}, { EndpointSpec: { Ports: [{ PublishMode: 'hots' }] } }), /"hots"$/],
    ['services', huge, /^cannot store UpdateConfig\.Parallelism: 18446744073709551615 is out/],
    // Swarmpit encodes its data when the message begins like this.
    ['secrets', { Name: 'a', Data: 'not base64' }, /^illegal base64 data at input byte 3$/],
    ['configs', { Name: 'a', Data: 'eA' }, /^illegal base64 data at input byte 0$/],
    ['networks', { Name: 'a', Driver: 'overlay', EnableIPv4: false }, /^IPv4 cannot be disabled/],
  ] as const) {
    const { status, json } = await api.call(`POST /${path}/create`, body);
    assert.equal(status, 400, json.message);
    assert.match(json.message, message);
  }
});

test('an internal secret cannot be listed, read, changed or removed', async () => {
  await using api = await open();
  const secret = Secret.create({
    id: 'hidden',
    internal: true,
    spec: { annotations: { name: 'own' } },
  });
  await api.store.update((tx) => tx.secrets.create(secret));
  assert.deepEqual(await api.ok('GET /secrets'), []);
  for (const request of ['GET /secrets/hidden', 'GET /secrets/own', 'DELETE /secrets/hidden']) {
    assert.equal((await api.call(request)).status, 404, request);
  }
  assert.equal((await api.call('POST /secrets/hidden/update?version=1', {})).status, 404);
});

test("updates of secrets, nodes and the swarm keep Skein's labels and what they leave out", async () => {
  await using api = await open();
  await api.ok('POST /secrets/create', {
    Name: 's',
    Data: 'eA==',
    Labels: { 'com.skein.name': 'n' },
  });
  await api.update('/secrets/s', { Name: 's', Data: 'eA==', Labels: { a: 'b' } });
  assert.deepEqual((await api.ok('GET /secrets/s')).Spec, {
    Name: 's',
    Labels: { a: 'b', 'com.skein.name': 'n' },
  });

  await api.update('/nodes/w1', { Role: 'worker', Availability: 'drain' });
  assert.deepEqual(
    api.store.view(({ nodes }) => nodes.get(NODE.id)?.spec),
    { ...NODE.spec, availability: 2 },
  );
  const cli = { 'User-Agent': 'Docker-Client/28.2.2 (linux)' };
  await api.update('/nodes/w1', { Labels: {}, Role: 'worker', Availability: 'drain' }, '', cli);
  assert.deepEqual((await api.ok('GET /nodes/w1')).Spec.Labels, {});

  const { Spec, JoinTokens } = await api.ok('GET /swarm');
  const Orchestration = { TaskHistoryRetentionLimit: 2 };
  await api.update('/swarm', { Labels: {}, Orchestration, Raft: { ElectionTick: null } });
  const after = await api.ok('GET /swarm');
  assert.deepEqual([after.Spec, after.JoinTokens], [{ ...Spec, Orchestration }, JoinTokens]);
});

test('a read-only socket shows no join tokens and no unlock key', async () => {
  await using api = await open({ readOnly: true });
  assert.deepEqual((await api.ok('GET /swarm')).JoinTokens, { Worker: '', Manager: '' });
  assert.equal((await api.call('GET /swarm/unlockkey')).status, 403);
  for (const kind of ['services', 'tasks', 'nodes', 'networks', 'secrets', 'configs']) {
    await api.ok(`GET /${kind}`);
    assert.equal((await api.call(`DELETE /${kind}/x`)).status, 403);
  }
});

test('a locked manager is unlocked with a well-formed key, and cannot leave', async () => {
  await using api = await open({ node: { role: 'locked', nodeId: '' } });
  const refused = await api.call('POST /swarm/unlock', { UnlockKey: 'key' });
  assert.deepEqual([refused.status, refused.json], [400, { message: 'invalid key string' }]);
  await api.ok('POST /swarm/unlock', { UnlockKey: `SWMKEY-1-${'A'.repeat(43)}` });
  assert.deepEqual(
    api.unlocked.map((key) => [...key]),
    [Array(32).fill(0)],
  );
  assert.match((await api.call('POST /swarm/leave?force=1')).json.message, /^cannot leave/);
});

test("without an engine, the swarm's networks are listed and filtered, and no others exist", async () => {
  await using api = await open();
  for (const Name of ['front', 'front-2']) {
    await api.ok('POST /networks/create', { Name, Driver: 'overlay', Labels: { [Name]: '1' } });
  }
  const names = async (filters: object): Promise<unknown> => {
    const found = await api.ok(
      `GET /networks?filters=${encodeURIComponent(JSON.stringify(filters))}`,
    );
    return found
      .map(({ Name }: { readonly Name: string }) => Name)
      .toSorted()
      .join();
  };
  assert.equal(await names({ scope: { swarm: true } }), 'front,front-2,ingress');
  assert.equal(await names({ name: ['ron'] }), 'front,front-2');
  assert.equal(await names({ name: ['^front$', 'ess$'] }), 'front,ingress');
  assert.equal(await names({ label: ['front-2=1'] }), 'front-2');
  assert.equal(await names({ scope: ['local'] }), '');
  for (const method of ['GET', 'DELETE']) {
    assert.equal((await api.call(`${method} /networks/missing`)).status, 404);
  }
  assert.equal((await api.call('POST /networks/create', { Name: 'local' })).status, 501);
});
