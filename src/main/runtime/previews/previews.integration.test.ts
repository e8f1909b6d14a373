/** Previews through a follower, by a pattern's SSH key and by an admin. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { Config } from '@oclif/core';
import { Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { configOf } from '../../../../test/support/stored-images.ts';
import { until } from '../../../../test/support/until.ts';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { inPreview } from '../../../shared/client/previews.ts';
import { diskPlugin } from '../../../shared/model/nodes/disk-space.ts';
import { CAUSE_WORDS } from '../../../shared/model/tasks/task-cause.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import type { CallOptions, Method, ServiceName } from '../../../shared/rpc/service.ts';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { MountType, NodeRole, TaskState } from '../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { WatchActionKind } from '../../../shared/wire/gen/watch.ts';
import { CHECK } from '../../workloads/releases/stored.ts';
import { diskRecordId } from '../../cluster/store/disk-records.ts';
import { Code, connect, createToken, removeToken } from '../../api.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { isServiceName } from '../../cluster/rpc/relay-routes.ts';
import { COMMANDS } from '../../commands/index.ts';
import { silentLog } from '../../log.ts';
import { PREVIEWS } from '../../workloads/previews/stored.ts';
import { Disks } from '../../workloads/telemetry/disks.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { WorkerMonitoring } from '../node/worker/monitoring.ts';

process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';

const PATTERN = 'shop-pr-*';
const DENIED = { code: Code.PERMISSION_DENIED };
const KEY = { role: 'deployer', stack: PATTERN, hosts: ['*.preview.test'] } as const;
/** A stream that has sent nothing by then has nothing to send. */
const STREAM_MS = 100;

const OF_NO_PREVIEW = [
  'CA.GetRootCACertificate',
  'Operations.ListFeatures',
  'Previews.ListPreviews',
  'Tokens.Identify',
  'Tokens.ListSshManagers',
];

const labelsOf = (stack: string) => ({ 'com.docker.stack.namespace': stack });

const annotationsOf = (stack: string) => ({ name: `${stack}_a`, labels: labelsOf(stack) });

const specOf = (stack: string, name = 'more'): ServiceSpec =>
  ServiceSpec.create({
    annotations: { name: `${stack}_${name}`, labels: labelsOf(stack) },
    mode: { case: 'replicated', value: { replicas: 0n } },
    task: { runtime: { case: 'container', value: { image: 'app' } } },
  });

const routed = (spec: ServiceSpec, host: string): ServiceSpec => {
  const labels = { ...spec.annotations.labels, 'com.skein.route.0': `${host},port=80,tls=off` };
  return { ...spec, annotations: { ...spec.annotations, labels } };
};

const composeOf = (stack: string): string => `
services:
  web:
    image: app
    environment: [WORD=private-to-${stack}]
    secrets: [key]
    configs: [conf]
    x-skein: { routes: [{ host: ${stack}.preview.test, port: 80, tls: "off" }] }
secrets: { key: { content: a } }
configs: { conf: { content: a } }`;

type Call = { readonly service: ServiceName; readonly name: string; readonly method: Method };

const CALLS: readonly Call[] = Object.keys(SERVICES)
  .filter(isServiceName)
  .flatMap((service) =>
    Object.entries<Method>(SERVICES[service]).map(([name, method]) => ({ service, name, method })),
  );

/** The call's first response, or its error. */
async function outcomeOf(
  channel: Channel,
  { service, name, method }: Call,
  request: object,
  options: CallOptions,
): Promise<unknown> {
  const call: unknown = Reflect.get(channel.service(service), name);
  assert.ok(typeof call === 'function');
  try {
    if (method.requestStream) {
      const upload = call({ ...options, timeoutMs: STREAM_MS });
      await upload.write(request);
      return await upload.finish();
    }
    if (!method.responseStream) return await call(request, options);
    for await (const first of call(request, { ...options, timeoutMs: STREAM_MS })) return first;
    return undefined;
  } catch (error) {
    if (error instanceof RpcError) return error;
    throw error;
  }
}

const isDenied = (outcome: unknown) => outcome instanceof RpcError && outcome.code === DENIED.code;

/** Makes every call, and returns the responses as text, by the names of the calls that have succeeded. */
async function answersOf(channel: Channel, request: object, preview: string | undefined) {
  const answers = new Map<string, string>();
  for (const call of CALLS) {
    const outcome = await outcomeOf(channel, call, request, preview ? inPreview(preview) : {});
    const text = inspect(outcome, { depth: null, maxArrayLength: null });
    if (!(outcome instanceof RpcError)) answers.set(`${call.service}.${call.name}`, text);
  }
  return answers;
}

const logging = (
  each: ServiceSpec,
  options: Record<string, string>,
  name = 'json-file',
): ServiceSpec =>
  ServiceSpec.create({
    ...each,
    task: { ...each.task, logDriver: { name, options } },
  });

test('previews', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-previews-'));
  const nodes = new Nodes(directory.path, STEADY_LEADER);
  await using running = new AsyncDisposableStack();
  for (const name of ['a', 'b']) running.defer(() => nodes.stop(name));
  const leader = await nodes.start('a');
  await nodes.start('b', await nodes.joinWith('manager', leader));
  await nodes.becomes('b', NodeRole.MANAGER);
  const { store } = leader.manager ?? assert.fail();
  const root = nodes.socket('b');
  using admin = connect(root);
  using follower = new Channel({ to: 'socket', path: root });
  async function open(name: string): Promise<string> {
    const sockets = follower.service('TokenSockets').Open({ name });
    const first = await sockets[Symbol.asyncIterator]().next();
    return first.done === true ? assert.fail() : first.value.path;
  }
  const config = await Config.load(join(import.meta.dirname, '../../../..'));
  async function skein(id: keyof typeof COMMANDS, ...words: string[]): Promise<string> {
    const Command = await COMMANDS[id]();
    const terminal = new FakeTerminal();
    await Object.assign(new Command([`--socket=${root}`, ...words], config), { terminal }).run();
    return terminal.stderr + terminal.stdout;
  }
  /** With files that do not list a pattern. */
  function deploy(stack: string): Promise<string> {
    const file = join(directory.path, 'compose.yaml');
    writeFileSync(file, composeOf(stack));
    return skein('stack:deploy', '--detach', '-c', file, stack);
  }
  /** Stands in for a preview's deploy, which the tests of the commands cover. */
  async function deployPreview(stack: string): Promise<void> {
    await deploy(stack);
    const pattern = stack.replace(/\w+$/, '*');
    const record = { stack, pattern, createdAt: { seconds: 1, nanos: 0 } };
    await store.update((tx) => PREVIEWS.create(tx, stack, record));
  }
  const stored = (name: string) =>
    store.view((view) => view.services.byName(name)) ?? assert.fail(name);
  const names = async (cluster = admin) =>
    (await cluster.previews.ListPreviews({})).previews.map(({ stack }) => stack);

  for (const stack of ['shop', 'shop-pr-old']) await deploy(stack);
  for (const stack of ['shop-pr-1', 'shop-pr-2', 'blog-pr-1']) await deployPreview(stack);
  await skein(
    'token:create',
    'ci',
    '--role=deployer',
    `--stack=${PATTERN}`,
    '--hosts=*.preview.test',
    '--max-stacks=3',
    '--allow=exec',
  );
  const keySocket = await open('ci');
  using key = connect(keySocket);
  using keyChannel = new Channel({ to: 'socket', path: keySocket });
  const claim = (stack: string, cluster = key) =>
    cluster.previews.ClaimPreview({ stack }, inPreview(stack));
  const variablesOf = async (stack: string, options?: CallOptions, cluster = key) =>
    (await cluster.variables.GetVariables({ stack }, options)).variables.map(({ value }) => value);
  const removeData = (stack: string) => key.volumes.RemoveStackData({ stack }, inPreview(stack));

  await t.test(
    '[PRV2] a name that has anything of an ordinary stack cannot become a preview',
    async () => {
      const data = Buffer.from('a');
      const makers: Readonly<Record<string, (stack: string) => Promise<unknown>>> = {
        services: (stack) => admin.control.CreateService({ spec: specOf(stack) }),
        networks: (stack) =>
          admin.control.CreateNetwork({ spec: { annotations: annotationsOf(stack) } }),
        secrets: (stack) =>
          admin.control.CreateSecret({ spec: { annotations: annotationsOf(stack), data } }),
        configs: (stack) =>
          admin.control.CreateConfig({ spec: { annotations: annotationsOf(stack), data } }),
        volumes: (stack) =>
          store.update((tx) =>
            volumeRecords.create(tx, stack, VolumeRecord.create({ name: 'v', stack })),
          ),
        images: (stack) => admin.images.Commit({ name: `${stack}/web`, configs: [configOf([])] }),
        variables: (stack) =>
          admin.variables.SetVariables({ stack, variables: [{ name: 'A', value: 'a' }] }),
        tokens: (stack) =>
          createToken(admin, { name: stack, role: 'viewer', stack: stack.toUpperCase() }),
        deploy: (stack) => admin.releases.LockStack({ stack, lockId: 'a', action: 'deploy' }),
      };
      for (const [part, make] of Object.entries(makers)) {
        const stack = `shop-pr-${part}`;
        await make(stack);
        for (const cluster of [key, admin])
          await assert.rejects(claim(stack, cluster), new RegExp(`ordinary stack with .*${part}`));
      }
      await assert.rejects(claim('shop-pr-', admin), { code: Code.INVALID_ARGUMENT });
    },
  );

  await t.test('[PRV4] a pattern has a limit, and a new key finds its previews', async () => {
    for (const stack of ['shop-pr-10', 'shop-pr-10']) await claim(stack);
    const full = /limit of shop-pr-\* is 3, .*: shop-pr-1, shop-pr-2, shop-pr-10\./;
    for (const cluster of [key, admin]) await assert.rejects(claim('shop-pr-11', cluster), full);
    await createToken(admin, { name: 'next', ...KEY });
    using next = connect(await open('next'));
    await assert.rejects(claim('shop-pr-11'), full);
    const claims = await Promise.allSettled([11, 12, 13].map((n) => claim(`shop-pr-${n}`, next)));
    assert.equal(claims.filter(({ status }) => status === 'fulfilled').length, 2);
    for (const stack of (await names(next)).slice(2)) await removeData(stack);
    assert.deepEqual(await names(next), ['shop-pr-1', 'shop-pr-2']);
    await removeToken(admin, 'next');
  });

  await t.test('[PRV3] without a record nothing is stored, and a removal succeeds', async () => {
    const stack = 'shop-pr-10';
    const options = inPreview(stack);
    for (const { control, images, releases, tokens, volumes } of [key, admin]) {
      await tokens.GetSpecApproval({ spec: specOf(stack) }, options);
      for (const write of [
        () => images.Commit({ name: `${stack}/web`, configs: [configOf([])] }, options),
        () => releases.LockStack({ stack, lockId: 'a', action: 'deploy' }, options),
        () => control.CreateService({ spec: specOf(stack) }, options),
        () => volumes.SetMode({ name: `${stack}_v`, mode: VolumeMode.PINNED }, options),
      ])
        await assert.rejects(write, /preview shop-pr-10 does not exist, or was removed/);
      const lock = { stack, lockId: 'a', action: 'removal' };
      assert.ok((await releases.LockStack(lock, options)).locked);
      await assert.rejects(releases.BeginRelease(lock, options), /does not exist/);
      assert.deepEqual((await volumes.RemoveStackData({ stack }, options)).left, []);
      await releases.UnlockStack(lock, options);
    }
  });

  await t.test('[PRV7] the list has URLs, and the commit that runs', async () => {
    const stack = 'shop-pr-2';
    const [lock, options] = [{ stack, lockId: 'a', action: 'deploy' }, inPreview(stack)];
    await key.releases.LockStack(lock, options);
    const [good, bad] = ['a'.repeat(40), 'b'.repeat(40)];
    for (const [commit, outcome] of [
      [good, 'succeeded'],
      [bad, 'failed'],
    ]) {
      const { number } = (await key.releases.BeginRelease({ ...lock, commit }, options)).release;
      for (const each of ['deploying', outcome])
        await key.releases.UpdateRelease({ ...lock, number, outcome: each }, options);
    }
    await key.releases.UnlockStack(lock, options);
    const { commit, urls, services } = (await key.previews.ListPreviews({})).previews[1] ?? {};
    assert.deepEqual([commit, urls, services], [good, ['http://shop-pr-2.preview.test'], 1]);
    assert.deepEqual(await names(), ['blog-pr-1', 'shop-pr-1', 'shop-pr-2']);
  });

  await t.test("[PRV12] a preview has its pattern's variables under its own name", async () => {
    const file = join(directory.path, 'preview.env');
    writeFileSync(file, 'URL=db://${COMPOSE_PROJECT_NAME}');
    await skein('env:import', `--stack=${PATTERN}`, file);
    await skein('env:import', '--stack=shop', file);
    for (const stack of ['shop-pr-1', 'shop-pr-99'])
      for (const cluster of [key, admin])
        for (const asked of [stack, PATTERN])
          assert.deepEqual(await variablesOf(asked, inPreview(stack), cluster), [`db://${stack}`]);
    assert.deepEqual(await variablesOf('shop-pr-1', {}, admin), ['db://shop-pr-1']);
    assert.deepEqual(await variablesOf('shop-pr-old', {}, admin), []);
    writeFileSync(file, 'OWN=1');
    await assert.rejects(
      skein('env:import', '--stack=shop-pr-1', file),
      /Use --stack 'shop-pr-\*'/,
    );
    const listing = join(directory.path, 'listing.yaml');
    writeFileSync(listing, 'x-skein: { stacks: { shop-pr-*: {} } }\nservices: { a: { image: a } }');
    await assert.rejects(
      skein('env:import', '-c', listing, '--stack=shop-pr-99', file),
      /Use --stack 'shop-pr-\*'/,
    );
    await assert.rejects(skein('env:import', '--stack=shop*', file), /not a valid pattern/);
    await assert.rejects(skein('env:rm', '--stack=shop-pr-1', '--yes', 'URL'), /it is a preview/);
    await assert.rejects(
      createToken(admin, { name: 'own', role: 'deployer', stack: 'shop-pr-1' }),
      /no tokens of its own/,
    );
    await createToken(admin, { name: 'old', role: 'deployer', stack: 'shop-pr-old' });
    using old = connect(await open('old'));
    await assert.rejects(variablesOf('shop-pr-old', inPreview('shop-pr-old'), old), DENIED);
  });

  await t.test('[PRV8] only a deployer gets a pattern, and no ports', async () => {
    for (const [options, cause] of [
      [{ role: 'admin', hosts: [] }, /needs the role deployer/],
      [{ hosts: [':8080'] }, /cannot publish ports/],
      [{ stack: 'shop*' }, /not a valid pattern/],
      [{ stack: 'shop', maxStacks: 2 }, /--max-stacks needs a pattern/],
      [{ maxStacks: 101 }, /at most 100/],
    ] as const)
      await assert.rejects(createToken(admin, { name: 'bad', ...KEY, ...options }), cause);
  });

  await t.test("[PRV10] [PRV11] an admin's preview passes a deployer's checks too", async () => {
    const stack = 'shop-pr-1';
    const spec = specOf(stack);
    const mounting = (type: MountType, source: string) =>
      ServiceSpec.create({
        ...spec,
        task: {
          runtime: {
            case: 'container',
            value: { image: 'app', mounts: [{ type, source, target: '/a' }] },
          },
        },
      });
    const refused: readonly (readonly [ServiceSpec, RegExp])[] = [
      [
        ServiceSpec.create({
          ...spec,
          endpoint: { ports: [{ targetPort: 80, publishedPort: 80 }] },
        }),
        /port :80\/tcp\. .*"ports: !reset \[\]"/,
      ],
      [mounting(MountType.BIND, '/srv'), /bind mount \/srv\. .*"volumes: !override/],
      [mounting(MountType.VOLUME, `${stack}_kept`), /external volume/],
      [withContainer(spec, { capabilityAdd: ['CAP_NET_ADMIN'] }), /"cap_add: !reset \[\]"/],
      ...[{ 'max-size': '11m' }, { 'max-size': '-1' }, { 'max-file': '4' }].map(
        (options) => [logging(spec, options), /"logging: !reset null"/] as const,
      ),
      [logging(spec, { 'max-size': '1m', env: 'PASSWORD' }), /"logging: !reset null"/],
      [logging(spec, { 'max-file': '0' }), /"logging: !reset null"/],
      [logging(spec, {}, 'syslog'), /"logging: !reset null"/],
      [
        withContainer(spec, { secrets: containerOf(stored('shop_web').spec).secrets }),
        /the secret shop_key/,
      ],
      ...['shop.preview.test', 'shop-pr-2.preview.test', '*.preview.test'].map(
        (host) => [routed(spec, host), /neither shop-pr-1\.DOMAIN.*routes: !override/] as const,
      ),
    ];
    const { id: serviceId, meta } = stored(`${stack}_web`);
    for (const [each, cause] of refused) {
      for (const { control, tokens } of [key, admin]) {
        await assert.rejects(tokens.GetSpecApproval({ spec: each }, inPreview(stack)), cause);
        await assert.rejects(control.CreateService({ spec: each }, inPreview(stack)), cause);
      }
      await assert.rejects(
        admin.control.UpdateService({ serviceId, serviceVersion: meta.version, spec: each }),
        cause,
      );
    }
    for (const labels of [{}, labelsOf('shop')]) {
      const { spec: old } = stored(`${stack}_web`);
      const outside = { ...old, annotations: { ...old.annotations, labels } };
      await assert.rejects(
        admin.control.UpdateService({ serviceId, serviceVersion: meta.version, spec: outside }),
        DENIED,
      );
    }
    const hardened = logging(
      withContainer(spec, { capabilityDrop: ['ALL'], capabilityAdd: ['CAP_CHOWN', 'setuid'] }),
      { 'max-size': '10m', 'max-file': '3' },
    );
    await key.tokens.GetSpecApproval({ spec: hardened }, inPreview(stack));
    const elsewhere = routed(spec, `api--${stack}.other.test`);
    await assert.rejects(
      key.control.CreateService({ spec: elsewhere }, inPreview(stack)),
      /--hosts/,
    );
    await admin.control.CreateService({ spec: elsewhere });
    await key.control.CreateService(
      { spec: routed(specOf(stack, 'api'), `api--${stack}.preview.test`) },
      inPreview(stack),
    );
    assert.ok((await admin.tokens.GetSpecApproval({}, inPreview('shop-pr-99'))).isRestricted);
    assert.ok(!(await admin.tokens.GetSpecApproval({})).isRestricted);
  });

  /** A request for any call, in which every field that can name something names a part of this stack. */
  async function requestAbout(stack: string) {
    const { id: serviceId, spec, meta } = stored(`${stack}_web`);
    const taskId = await until('it has a task', TIMEOUT_MS, () =>
      store.view((view) => [...view.tasks.all()].find((task) => task.serviceId === serviceId)?.id),
    );
    const { secrets, configs } = containerOf(spec);
    const ids = {
      serviceId,
      taskId,
      secretId: secrets[0]?.secretId ?? assert.fail(),
      configId: configs[0]?.configId ?? assert.fail(),
      networkId: spec.task.networks[0]?.target ?? assert.fail(),
    };
    const request = {
      ...ids,
      stack,
      spec,
      serviceVersion: meta.version,
      name: `${stack}_data`,
      volume: `${stack}_data`,
      mode: VolumeMode.PINNED,
      number: 1,
      lockId: 'a',
      action: 'deploy',
      start: { taskId },
      selector: { stack, serviceIds: [serviceId], taskIds: [taskId] },
    };
    return { request, ids: Object.values(ids) };
  }

  await t.test(
    '[PRV8] [PRV9] no call of a key shows or changes anything outside the preview that it names',
    async () => {
      const own = 'shop-pr-1';
      const outside = () =>
        store.view((view) => [
          ...(['services', 'networks', 'secrets', 'configs'] as const)
            .flatMap((kind) => [...view[kind].all()].map(({ id, spec }) => ({ id, spec })))
            .filter((each) => stackOf(each) !== own),
          ...[...view.resources.all()]
            // A node renews the mark of its disk by itself.
            .filter(({ id }) => !id.startsWith(diskRecordId('')))
            .map(({ id, payload }) => ({ id, payload })),
        ]);
      await until('the leader has judged the detached deploys', TIMEOUT_MS, () =>
        store.view((view) => CHECK.all(view).length === 0),
      );
      const before = outside();
      const headers = {
        'shop-pr-2': [own, undefined],
        shop: [own, 'shop', ...(RUNS_LONG ? [undefined] : [])],
        ...(RUNS_LONG && { 'blog-pr-1': [own, 'blog-pr-1'], 'shop-pr-old': [own, 'shop-pr-old'] }),
      };
      for (const [stack, named] of Object.entries(headers)) {
        const { request, ids } = await requestAbout(stack);
        const hidden = [...ids, `${stack}_`, `private-to-${stack}'`];
        for (const preview of named) {
          const answers = await answersOf(keyChannel, request, preview);
          const title = `calls about ${stack}, in preview ${preview}`;
          if (preview !== own) {
            const expected = preview === undefined ? OF_NO_PREVIEW : ['Tokens.Identify'];
            assert.deepEqual([...answers.keys()].toSorted(), expected, title);
          }
          const leaks = [...answers].filter(([, text]) =>
            hidden.some((each) => text.includes(each)),
          );
          assert.deepEqual(leaks, [], title);
        }
      }
      assert.deepEqual(outside(), before);
    },
  );

  await t.test(
    "[PRV8] in its own preview, a key gets the answers that a stack's deployer gets",
    async () => {
      await createToken(admin, { ...KEY, name: 'shop', stack: 'shop', allow: ['exec'] });
      using deployer = new Channel({ to: 'socket', path: await open('shop') });
      const [own, usual] = [await requestAbout('shop-pr-1'), await requestAbout('shop')];
      const differences: string[] = [];
      for (const call of CALLS) {
        const got = await outcomeOf(keyChannel, call, own.request, inPreview('shop-pr-1'));
        if (isDenied(got) !== isDenied(await outcomeOf(deployer, call, usual.request, {})))
          differences.push(call.name);
      }
      assert.deepEqual(differences.toSorted(), ['ClaimPreview', 'RemoveStackData']);
    },
  );

  await t.test(
    '[PRV5] a preview becomes an ordinary stack only by an admin, which ends the streams of its key',
    async () => {
      const stack = 'shop-pr-2';
      const lock = { stack, lockId: 'a', action: 'deploy' };
      await assert.rejects(admin.releases.LockStack(lock), /it is a preview/);
      const watch = key.watch.Watch(
        { entries: [{ kind: 'service', action: WatchActionKind.WATCH_ACTION_UPDATE }] },
        inPreview(stack),
      );
      const events = watch[Symbol.asyncIterator]();
      await events.next();
      await assert.rejects(key.previews.MakeOrdinary({ stack }, inPreview(stack)), DENIED);
      await admin.previews.MakeOrdinary({ stack });
      await assert.rejects(
        Array.fromAsync({ [Symbol.asyncIterator]: () => events }),
        /ordinary stack/,
      );
      assert.match(await deploy(stack), /nothing to change/);
    },
  );
});

test("[PRV28] a node's reading of its disks holds a preview's task, and lets it start again", async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-previews-'));
  // A node with simulated tasks reads no disks by itself.
  const disks = new Disks({ directory: directory.path, engineSocket: undefined, log: silentLog });
  const watch = t.mock.method(disks, 'watch', async () => new DisposableStack());
  t.mock.method(WorkerMonitoring.prototype, 'start', async function (this: WorkerMonitoring) {
    this.disks = disks;
  });
  const nodes = new Nodes(directory.path, STEADY_LEADER);
  await using running = new AsyncDisposableStack();
  running.defer(() => nodes.stop('a'));
  const { store } = (await nodes.start('a')).manager ?? assert.fail();
  await nodes.becomes('a', NodeRole.MANAGER);
  const [, onRead = assert.fail()] = watch.mock.calls[0]?.arguments ?? [];
  onRead([diskPlugin({ kind: 'docker', full: true })]);

  using admin = connect(nodes.socket('a'));
  const stack = 'shop-pr-1';
  const record = { stack, pattern: PATTERN, createdAt: { seconds: 1, nanos: 0 } };
  await store.update((tx) => PREVIEWS.create(tx, stack, record));
  const mode = { case: 'replicated', value: { replicas: 1n } } as const;
  await admin.control.CreateService({ spec: { ...specOf(stack), mode } });
  const status = async () => (await admin.control.ListTasks({})).tasks[0]?.status;
  await until('the task waits for room', TIMEOUT_MS, async () =>
    (await status())?.err.startsWith(CAUSE_WORDS.diskFull),
  );
  onRead([diskPlugin({ kind: 'docker', full: false })]);
  await until('it runs', TIMEOUT_MS, async () => (await status())?.state === TaskState.RUNNING);
});
