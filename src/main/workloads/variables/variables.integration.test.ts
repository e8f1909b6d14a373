/** Stored variables on real managers: who may do what, what events show, and an election. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { filesContaining } from '../../../../test/support/files-containing.ts';
import { Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { until } from '../../../../test/support/until.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { TOKEN_ROLES } from '../../../shared/model/tokens.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { Code, connect, createToken, RpcError } from '../../api.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { openProject } from '../../commands/testing/stack-project.ts';

const SECRET = 'a-value-to-keep-secret';
const NO_RESOLVING = '--resolve-image=never';
const FILE = `
name: shop
x-skein: { variables: cluster }
services:
  web:
    image: app
    env_file: .env
    environment: { URL: 'db://\${KEY}' }
    configs: [settings]
configs: { settings: { content: 'key=\${KEY}' } }`;

const isAllowed = (call: Promise<unknown>): Promise<boolean> =>
  call.then(
    () => true,
    (error: unknown) => {
      if (error instanceof RpcError && error.code === Code.PERMISSION_DENIED) return false;
      throw error;
    },
  );

async function allowedCalls({ variables }: Cluster, stack: string): Promise<string> {
  const calls = {
    list: async () => {
      const listed = await variables.ListVariables({ stack });
      assert.deepEqual(
        listed.variables.map((each) => `${each.name}=${each.value}`),
        ['KEY=', 'STACK='],
      );
    },
    get: async () => {
      const read = await variables.GetVariables({ stack });
      assert.equal(read.variables[1]?.value, stack);
    },
    set: () => variables.SetVariables({ stack, variables: [{ name: 'NEW', value: 'v' }] }),
    remove: () => variables.RemoveVariables({ stack, names: ['NEW'] }),
  };
  const done: string[] = [];
  for (const [what, call] of Object.entries(calls)) if (await isAllowed(call())) done.push(what);
  return done.join(' ');
}

test('stored variables', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-variables-'));
  const nodes = new Nodes(directory.path, STEADY_LEADER);
  await using running = new AsyncDisposableStack();
  for (const name of ['a', 'b', 'c']) running.defer(() => nodes.stop(name));
  const leader = await nodes.start('a');
  for (const name of ['b', 'c']) {
    await nodes.start(name, await nodes.joinWith('manager', leader));
    await nodes.becomes(name, NodeRole.MANAGER);
  }
  // All calls go to a follower.
  using admin = connect(nodes.socket('b'));
  await using project = await openProject(nodes.socket('b'));
  using channel = new Channel({ to: 'socket', path: nodes.socket('b') });
  async function socketOf(name: string): Promise<string> {
    const paths = channel.service('TokenSockets').Open({ name });
    const first = await paths[Symbol.asyncIterator]().next();
    return first.done === true ? assert.fail() : first.value.path;
  }
  const exported = async (stack: string): Promise<string> =>
    (await project.run('env:export', ['--stack', stack])).stdout;
  for (const stack of ['shop', 'Shop']) {
    const input = new FakeTerminal({ input: `KEY=${SECRET}\nSTACK=${stack}` });
    await project.run('env:import', ['--stack', stack, '-'], input);
  }

  await t.test("[ENV1] an admin writes, the stack's deployer reads, and all list", async () => {
    const allowed: [string, string][] = [];
    for (const role of TOKEN_ROLES) {
      for (const limit of role === 'deployer' ? ['shop'] : ['shop', '']) {
        const name = `${role}-${limit || 'all'}`;
        await createToken(admin, { name, role, stack: limit });
        using client = connect(await socketOf(name));
        for (const stack of ['shop', 'Shop'])
          allowed.push([`${name} ${stack}`, await allowedCalls(client, stack)]);
      }
    }
    assert.deepEqual(Object.fromEntries(allowed.filter(([, calls]) => calls !== '')), {
      'viewer-shop shop': 'list',
      'viewer-all shop': 'list',
      'viewer-all Shop': 'list',
      'operator-shop shop': 'list',
      'operator-all shop': 'list',
      'operator-all Shop': 'list',
      'deployer-shop shop': 'list get',
      'admin-shop shop': 'list get set remove',
      'admin-all shop': 'list get set remove',
      'admin-all Shop': 'list get set remove',
    });
  });

  await t.test('[ENV2] the list and the events show who changed which name', async () => {
    using client = connect(await socketOf('admin-shop'));
    const variables = [{ name: 'OTHER', value: SECRET, author: 'someone' }];
    await client.variables.SetVariables({ stack: 'shop', variables, author: 'someone' });
    // NEW was stored and removed twice.
    assert.deepEqual((await client.variables.GetVariables({ stack: 'shop' })).removed, ['NEW']);
    const { stdout: list } = await project.run('env:ls', ['--stack', 'shop']);
    assert.match(list, /^KEY .* ago +\S+@\S+\nOTHER .* ago +token admin-shop$/m);
    const { stdout: events } = await project.run('events', ['--stack', 'shop']);
    assert.match(events, /variables set +shop +names=KEY,STACK +by /);
    assert.match(events, /variables remove +shop +names=NEW +by token admin-shop/);
    assert.match(events, /variables set +shop +names=OTHER +by token admin-shop/);
    const { stdout: json } = await project.run('events', ['--format=json']);
    assert.ok(![list, events, json].join().includes(SECRET));
  });

  await t.test('[ENV3] no file has a value in plain text, and no secret is listed', async () => {
    for (const name of ['a', 'b', 'c'])
      assert.deepEqual(filesContaining(nodes.stateDir(name), SECRET), []);
    assert.deepEqual((await admin.control.ListSecrets({})).secrets, []);
  });

  await t.test('[ENV4] concurrent changes succeed, unless they are of one name', async () => {
    using other = connect(nodes.socket('c'));
    const set = (name: string, at: number) =>
      (at % 2 === 0 ? admin : other).variables.SetVariables({
        stack: 'busy',
        variables: [{ name, value: `${at}` }],
      });
    await Promise.all(['A', 'B', 'C', 'D'].map(set));
    assert.deepEqual((await exported('busy')).trim().split('\n').toSorted(), [
      'A=0',
      'B=1',
      'C=2',
      'D=3',
    ]);
    const results = await Promise.allSettled(['E', 'E'].map(set));
    const winner = results.findIndex(({ status }) => status === 'fulfilled');
    assert.equal(results[1 - winner]?.status, 'rejected');
    assert.match(await exported('busy'), new RegExp(`^E=${winner}$`, 'm'));
  });

  await t.test("[ENV15] a deployer deploys them, and a viewer's diff compares names", async () => {
    await using ci = await openProject(await socketOf('deployer-shop'));
    await using viewer = await openProject(await socketOf('viewer-shop'));
    const diff = async (text: string) =>
      viewer.run('stack:diff', ['-c', await viewer.write('compose.yaml', text), NO_RESOLVING]);
    await ci.deploy(FILE, '--detach');
    const [web] = (await admin.control.ListServices({})).services;
    assert.ok(containerOf(web?.spec ?? assert.fail()).env.includes(`URL=db://${SECRET}`));
    const same = await diff(FILE);
    assert.match(same.stdout, /no changes found; not compared/);
    assert.match(same.stderr, /values of variables .* were not compared/);
    const input = new FakeTerminal({ input: SECRET });
    await project.run('env:set', ['--stack', 'shop', 'ADDED'], input);
    assert.match((await diff(FILE)).stdout, /env: add ADDED$/m);
    const withKeys = (keys: string): string =>
      FILE.replace('image: app', `image: app\n    ${keys}`);
    const commands = withKeys(`command: [run, $KEY]
    entrypoint: start $KEY
    healthcheck: { test: check $KEY }
    labels: { traefik.enable: "true", empty: "" }
    deploy: { labels: { team: shop } }
    logging: { driver: splunk, options: { splunk-token: private } }
    x-skein: { routes: [{ host: shop.localhost, tls: "off", headers: { X-Key: "a, b" } }] }`);
    assert.match((await diff(commands)).stdout, /command: added/);
    await project.deploy(commands, '--detach');
    assert.match((await diff(commands)).stdout, /no changes found; not compared/);
    const edited = await diff(commands.replace('command: [run, $KEY]', 'user: ana'));
    assert.deepEqual(edited.stdout.match(/(?<=^ +)[\w.]+: .*/gm), [
      'command: removed',
      'user: nothing -> ana',
    ]);
    await project.deploy(FILE, '--detach', '--yes');
    for (const key of ['user: $KEY', 'ports: ["${KEY}:80"]']) {
      await assert.rejects(
        diff(withKeys(key)),
        /need the value of .*KEY.*, which this token may not read/,
      );
    }
    const config = ['-c', await viewer.write('compose.yaml', FILE)];
    await assert.rejects(viewer.run('stack:config', config), /GetVariables .* needs the role/);
    await project.run('env:rm', ['--stack', 'shop', '--yes', 'ADDED']);
  });

  await t.test('no variable is stored under an invalid stack name', async () => {
    const variables = [{ name: 'KEY', value: 'v' }];
    for (const stack of ['two words', '../shop', '-shop', 'shop\n']) {
      await assert.rejects(admin.variables.SetVariables({ stack, variables }), {
        code: Code.INVALID_ARGUMENT,
        message: /is not a valid stack name/,
      });
    }
  });

  await t.test("[ENV16] they count in a deployer's quota", async () => {
    const store = leader.manager?.store ?? assert.fail();
    // The smallest manager decides, so the quota is 100 kB.
    const description = { resources: { memoryBytes: 4_000_000 } };
    const spec = { desiredRole: NodeRole.MANAGER };
    const small = Node.create({ id: 'small', role: NodeRole.MANAGER, description, spec });
    await store.update((tx) => tx.nodes.create(small));
    await createToken(admin, { name: 'full', role: 'deployer', stack: 'full' });
    using client = connect(await socketOf('full'));
    const labels = { 'com.docker.stack.namespace': 'full' };
    const value = 'x'.repeat(20_000);
    const create = (at: number) =>
      client.control.CreateSecret({
        spec: { annotations: { name: `full_${at}`, labels }, data: Buffer.from(value) },
      });
    const ids: string[] = [];
    await assert.rejects(
      async () => {
        while (ids.length < 10) ids.push((await create(ids.length)).secret?.id ?? '');
      },
      { code: Code.RESOURCE_EXHAUSTED },
    );
    await client.control.RemoveSecret({ secretId: ids.pop() ?? '' });
    const variables = [{ name: 'LARGE', value: value.padEnd(25_000) }];
    await admin.variables.SetVariables({ stack: 'full', variables });
    await assert.rejects(create(ids.length), /stored variables take/);
    await admin.variables.RemoveVariables({ stack: 'full', names: ['LARGE'] });
    ids.push((await create(ids.length)).secret?.id ?? '');
    for (const secretId of ids) await client.control.RemoveSecret({ secretId });
    await store.update((tx) => tx.nodes.remove(small.id));
  });

  await t.test('[ENV3] they survive an election', async () => {
    const before = await exported('shop');
    await nodes.stop('a');
    assert.equal(await until('a manager answers', TIMEOUT_MS, () => exported('shop')), before);
    await project.run('env:rm', ['--stack', 'shop', '--yes', 'OTHER']);
    assert.equal(await exported('shop'), `KEY=${SECRET}\nSTACK=shop\n`);
  });
});
