import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import { HttpApi, startWithConsole } from '../../../../test/support/http-api.ts';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { until } from '../../../../test/support/until.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { Code, connect, createToken, listTokens, removeToken, RpcError } from '../../api.ts';
import type { TokenOptions } from '../../api.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { COMMANDS } from '../../commands/index.ts';
import { realEnv } from '../../env.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;
const PRIVATE = 'hunter2';
const LEAKS = new RegExp(`${PRIVATE}|${btoa(PRIVATE).slice(0, 8)}|SWMTKN`);

const annotations = (name: string, stack: string) => ({
  name,
  labels: { 'com.docker.stack.namespace': stack },
});

const spec = (name: string, stack: string) => ({
  annotations: { name, labels: { ...annotations(name, stack).labels, key: PRIVATE } },
  replicated: { replicas: 1 },
  task: {
    container: {
      image: 'busybox',
      labels: { key: PRIVATE },
      env: [`PASSWORD=${PRIVATE}`],
      command: ['start', PRIVATE],
      args: [PRIVATE],
      healthcheck: { test: ['CMD-SHELL', PRIVATE] },
      pullOptions: { registryAuth: PRIVATE },
      mounts: [
        {
          type: 'VOLUME',
          target: '/data',
          volumeOptions: { driverConfig: { name: 'local', options: { o: PRIVATE } } },
        },
      ],
    },
    logDriver: { name: 'splunk', options: { 'splunk-token': PRIVATE } },
  },
});

const RemoveToken = () => Promise.reject(new RpcError(Code.UNIMPLEMENTED, 'unknown service'));

test('tokens, on a follower', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-tokens-'));
  const nodes = new Nodes(directory.path);
  await using running = new AsyncDisposableStack();
  for (const name of ['a', 'b']) running.defer(() => nodes.stop(name));
  let aheadMs = 0;
  const env = { ...realEnv, nowMs: () => realEnv.nowMs() + aheadMs };
  const leader = await startWithConsole(nodes, 'a');
  const joins = await nodes.joinWith('worker', leader);
  const follower = await startWithConsole(nodes, 'b', { join: joins, env });
  await nodes.becomes('b', NodeRole.WORKER);

  await t.test('[WEB1] a worker opens the port when it is promoted', async () => {
    assert.equal(follower.console?.port, undefined);
    await nodes.want('b', NodeRole.MANAGER);
    await nodes.becomes('b', NodeRole.MANAGER);
    await until('the port is open', TIMEOUT_MS, () => follower.console?.port);
  });

  using cluster = connect(nodes.socket('a'));
  const clientOf = async (options: TokenOptions): Promise<HttpApi> =>
    new HttpApi(follower, (await createToken(cluster, options)).bearer);
  const admin = await clientOf({ name: 'root', role: 'admin' });
  const viewer = await clientOf({ name: 'viewer', role: 'viewer' });
  const operator = await clientOf({ name: 'operator', role: 'operator' });
  const ids = new Map<string, string>();

  await t.test('[TOK6] a write is authorised before it is relayed', async () => {
    for (const stack of ['shop', 'blog']) {
      const request = { spec: spec(`${stack}_web`, stack) };
      for (const other of [viewer, operator]) {
        const { status, json } = await other.call('Control/CreateService', request);
        assert.equal(status, 403);
        assert.match(
          json.message,
          /^cannot call Control\/CreateService .* needs the role deployer or admin$/,
        );
      }
      const created = await admin.call('Control/CreateService', request);
      assert.equal(created.status, 200, created.text);
      ids.set(stack, created.json.service.id);
      const payload = { spec: { annotations: annotations(stack, stack), data: btoa(PRIVATE) } };
      assert.equal((await admin.call('Control/CreateConfig', payload)).status, 200);
    }
    await until('the tasks exist', TIMEOUT_MS, async () => {
      return (await viewer.call('Control/ListTasks')).json.tasks.length === 2;
    });
  });

  await t.test('[TOK1] only a hash is stored, and invalid requests are refused', async () => {
    const { token, bearer } = await createToken(cluster, { name: 'once', role: 'viewer' });
    const stored = leader.manager?.store.view((view) => view.secrets.get(token.id));
    assert.equal(stored?.internal, true);
    const data = Buffer.from(stored.spec.data);
    assert.ok(!data.includes(bearer.slice(6)) && !data.includes(bearer.slice(6), 'hex'));
    assert.deepEqual((await cluster.control.ListSecrets({})).secrets, []);
    await assert.rejects(createToken(cluster, { name: 'ONCE', role: 'admin' }), {
      code: Code.ALREADY_EXISTS,
    });
    for (const wrong of [
      { name: '' },
      { name: 'a b' },
      { name: 'x'.repeat(65) },
      { role: 'constructor' },
      { allow: ['admin'] },
      { stack: 'a/b' },
      { lifetime: {} },
      { lifetime: { seconds: 1e12 } },
    ]) {
      await assert.rejects(cluster.tokens.CreateToken({ name: 'x', role: 'viewer', ...wrong }), {
        code: Code.INVALID_ARGUMENT,
      });
    }
    const names = (await listTokens(cluster)).map(({ name }) => name);
    assert.deepEqual(names, ['once', 'operator', 'root', 'viewer']);
  });

  await t.test('[TOK3] only admins read private values', async () => {
    for (const [call, request] of Object.entries({
      'Control/ListServices': {},
      'Control/GetService': { serviceId: ids.get('shop') },
      'Control/ListTasks': {},
      'Control/ListConfigs': {},
      'Control/ListClusters': {},
    })) {
      assert.match((await admin.call(call, request)).text, LEAKS, call);
      for (const other of [viewer, operator]) {
        const { status, text } = await other.call(call, request);
        assert.equal(status, 200);
        assert.doesNotMatch(text, LEAKS, call);
      }
    }
    const filters = { labels: { key: PRIVATE, 'com.docker.stack.namespace': 'shop' } };
    const [found] = (await viewer.call('Control/ListServices', { filters })).json.services;
    assert.deepEqual(found.spec.annotations.labels, { ...filters.labels, key: '(hidden)' });
    const entries = [{ kind: 'service', action: 'WATCH_ACTION_UPDATE' }];
    const watch = viewer.stream('Watch/Watch', { entries, includeOldObject: true });
    await watch.next();
    await until('the service is updated', TIMEOUT_MS, async () => {
      const { service } = (await admin.call('Control/GetService', { serviceId: ids.get('shop') }))
        .json;
      service.spec.annotations.labels.changed = 'yes';
      const update = {
        serviceId: service.id,
        serviceVersion: service.meta.version,
        spec: service.spec,
      };
      return (await admin.call('Control/UpdateService', update)).status === 200;
    });
    const { value } = await watch.next();
    assert.deepEqual(value.result.events[0].oldObject.service.spec.task.container.env, [
      'PASSWORD',
    ]);
    assert.doesNotMatch(JSON.stringify(value), LEAKS);
    await watch.return(undefined);
  });

  await t.test('[TOK4] a token with a stack sees nothing else', async () => {
    const shop = await clientOf({ name: 'shop', role: 'admin', stack: 'shop' });
    for (const call of [
      'Control/ListServices',
      'Control/ListTasks',
      'Control/ListConfigs',
      'Events/ReadHistory',
    ]) {
      const { text } = await shop.call(call);
      assert.match(text, /"shop/, call);
      assert.doesNotMatch(text, /"blog/, call);
    }
    for (const call of ['Usage/GetUsage', 'Usage/GetUsageHistory']) {
      const { text } = await shop.call(call, call.endsWith('History') ? { of: 'services' } : {});
      assert.match(text, /"shop/, call);
      assert.doesNotMatch(text, /"blog/, call);
    }
    const serviceId = ids.get('blog') ?? '';
    const [task] = (await cluster.control.ListTasks({ filters: { serviceIds: [serviceId] } }))
      .tasks;
    const hidden = await shop.call('Control/GetService', { serviceId });
    const missing = await shop.call('Control/GetService', { serviceId: 'none' });
    assert.equal(hidden.text.replace(serviceId, 'none'), missing.text);
    for (const [call, request, status] of [
      ['Control/GetService', { serviceId: ids.get('shop') }, 200],
      ['Control/GetTask', { taskId: task?.id }, 404],
      ['Control/ListServiceStatuses', { services: [ids.get('shop')] }, 200],
      ['Control/ListServiceStatuses', { services: [serviceId] }, 404],
      ['Logs/SubscribeLogs', { selector: { serviceIds: [ids.get('shop')] } }, 200],
      ['Logs/SubscribeLogs', { selector: { serviceIds: [ids.get('shop'), serviceId] } }, 404],
      ['Logs/SubscribeLogs', { selector: { taskIds: [task?.id] } }, 404],
      ['Logs/SubscribeLogs', { selector: { nodeIds: [leader.nodeId] } }, 403],
      ['StoredLogs/SearchLogs', { selector: { stack: 'blog' } }, 403],
      ['StoredLogs/SearchRequests', { selector: { stack: 'blog' } }, 403],
      ['TaskAccess/Exec', [{ start: { taskId: task?.id, command: ['id'] } }], 404],
      ['Events/ReadHistory', { stack: 'blog' }, 403],
      ['Usage/GetUsage', { stack: 'blog' }, 403],
      ['Usage/GetUsage', { withNodes: true }, 403],
      ['Usage/GetUsageHistory', { of: 'nodes' }, 403],
      ['Control/CreateService', { spec: spec('shop_more', 'shop') }, 403],
      ['Tokens/CreateToken', { name: 'wider', role: 'admin' }, 403],
    ] as const) {
      assert.equal(
        (await shop.call(call, request)).status,
        status,
        JSON.stringify([call, request]),
      );
    }
  });

  await t.test(
    '[TOK2] [TOK3] [TOK4] operators change services and nodes, and are recorded',
    async () => {
      const limited = await clientOf({ name: 'ops', role: 'operator', stack: 'blog' });
      const serviceId = ids.get('blog');
      for (const [verb, more] of [
        ['Scale', { replicas: 2 }],
        ['Rollback', {}],
        ['Stop', {}],
        ['Start', {}],
        ['Restart', {}],
      ] as const) {
        const call = `Operator/${verb}Service`;
        assert.equal(
          (await limited.call(call, { serviceId: ids.get('shop'), ...more })).status,
          404,
        );
        const { json, text } = await limited.call(call, { serviceId, ...more });
        assert.equal(json.changed, true, text);
        assert.doesNotMatch(text, LEAKS);
      }
      for (const verb of ['Pause', 'Activate']) {
        const { json } = await operator.call(`Operator/${verb}Node`, { nodeId: leader.nodeId });
        assert.equal(json.changed, true);
      }
      const { text } = await viewer.call('Events/ReadHistory');
      const lines = text.split('\n').filter((line) => line !== '');
      const events = lines.flatMap((line) => JSON.parse(line).result.events ?? []);
      const callerOf = (call: string) => events.find((event) => event.call === call)?.by.name;
      assert.equal(callerOf('Operator/StopService'), 'ops');
      assert.equal(callerOf('Operator/PauseNode'), 'operator');
    },
  );

  await t.test('[EVT11] an exec by a token reaches the task service and is recorded', async () => {
    const api = await clientOf({ name: 'shell', role: 'viewer', allow: ['exec'], stack: 'shop' });
    const [task] = (await api.call('Control/ListTasks')).json.tasks;
    // The task is simulated, so only the attempt matters.
    await api.call('TaskAccess/Exec', [
      { start: { taskId: task.id, command: ['login', PRIVATE] } },
    ]);
    const recorded = /"action":"exec".*"name":"shell"/;
    const full = (await admin.call('Events/ReadHistory')).text;
    const redacted = (await viewer.call('Events/ReadHistory')).text;
    for (const text of [full, redacted]) assert.match(text, recorded);
    assert.match(full, LEAKS);
    assert.doesNotMatch(redacted, LEAKS);
  });

  await t.test('the commands create, list and remove a token, and show that', async () => {
    const config = await Config.load(join(import.meta.dirname, '../../../..'));
    async function skein(
      id: 'events' | `token:${'create' | 'ls' | 'rm'}`,
      words: string,
    ): Promise<string> {
      const Command = await COMMANDS[id]();
      const command = new Command(['--socket', nodes.socket('b'), ...words.split(' ')], config);
      const terminal = new FakeTerminal();
      command.terminal = terminal;
      await command.run();
      return terminal.stdout;
    }
    const flags = '--role viewer --allow logs,exec --stack shop --expires 90d';
    assert.match(await skein('token:create', `ana ${flags} -q`), /^skein_[0-9a-f]{64}\n$/);
    assert.match(await skein('token:ls', '--format table'), /^ana +viewer +logs,exec +shop /m);
    assert.equal(await skein('token:rm', 'ana'), 'ana\n');
    assert.doesNotMatch(await skein('token:ls', '-q'), /ana/);
    assert.match(
      await skein('events', '--since 1d'),
      /token remove +ana +by the control socket of b/,
    );
    assert.match(await skein('events', '--service blog_web'), /action=stop.* by token ops/);
    const lines = (await skein('events', '--service shop_web --format json')).split('\n');
    const created = lines.find((line) => line.includes('"action":"create"')) ?? '';
    assert.deepEqual(JSON.parse(created).by, { kind: 'token', name: 'root', manager: 'b' });
  });

  await t.test(
    'the commands do what the manual promises a role, and name the role that is missing',
    async () => {
      const config = await Config.load(join(import.meta.dirname, '../../../..'));
      using channel = new Channel({ to: 'socket', path: nodes.socket('a') });
      await createToken(cluster, { name: 'deployer', role: 'deployer', stack: 'shop' });
      async function as(name: string) {
        const paths = channel.service('TokenSockets').Open({ name });
        const first = await paths[Symbol.asyncIterator]().next();
        const socket = first.done === true ? assert.fail() : first.value.path;
        return async (id: keyof typeof COMMANDS, words: string): Promise<unknown> => {
          const Command = await COMMANDS[id]();
          const command = new Command(['--socket', socket, ...words.split(' ')], config);
          return Object.assign(command, { terminal: new FakeTerminal() }).run();
        };
      }
      const asOperator = await as('operator');
      const { nodeId } = (await cluster.operations.Status({})).manager;
      for (const [id, words, availability] of [
        ['node:update', '--availability pause', PAUSE],
        ['node:update', '--availability drain', DRAIN],
        ['node:update', '--availability active', ACTIVE],
        ['node:drain', '--yes --detach', DRAIN],
        ['node:update', '--availability active', ACTIVE],
      ] as const) {
        await asOperator(id, `${words} ${nodeId}`);
        const { node } = await cluster.control.GetNode({ nodeId });
        assert.equal(node?.spec.availability, availability, words);
      }
      await assert.rejects(
        asOperator('node:update', `--availability pause --label-add a=b ${nodeId}`),
        /needs the role admin/,
      );
      await assert.rejects(asOperator('cluster:patch', '--yes'), /cannot patch .* the role admin/);
      for (const name of ['viewer', 'deployer'])
        await assert.rejects(
          (await as(name))('node:drain', nodeId),
          /cannot drain .* role operator/,
        );
    },
  );

  await t.test('[TOK5] removal and expiry end idle streams', async () => {
    const ends = {
      removed: () => removeToken(cluster, 'removed'),
      expired: () => void (aheadMs = 3_600_000),
    };
    for (const [name, end] of Object.entries(ends)) {
      const api = await clientOf({ name, role: 'viewer', lifetimeMs: 1_800_000 });
      const events = api.stream('Events/ListEvents', { follow: true });
      await events.next();
      await end();
      const { error } = (await Array.fromAsync(events)).at(-1);
      assert.equal(error.code, 'UNAUTHENTICATED');
      assert.match(error.message, new RegExp(`has (been )?${name}`));
      assert.equal((await api.call('Control/ListServices')).status, 401);
    }
  });

  await t.test('[TOK9] a token is removed as a secret if the leader has no such call', async () => {
    const api = await clientOf({ name: 'old', role: 'viewer' });
    await removeToken({ ...cluster, tokens: { ...cluster.tokens, RemoveToken } }, 'old');
    assert.equal((await api.call('Control/ListServices')).status, 401);
  });

  await t.test('[TOK7] status is readable without a quorum', async () => {
    await nodes.stop('a');
    assert.equal((await viewer.call('Operations/Status')).status, 200);
  });
});
