/** The commands for a preview, as an admin and with a pattern's key. The services have no tasks. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { ConsoleApi } from '../../../../test/support/console-api.ts';
import { startWithConsole } from '../../../../test/support/http-api.ts';
import { Nodes, STEADY_LEADER } from '../../../../test/support/nodes.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { connect, createConsoleLogin, createToken } from '../../api.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { openProject } from '../testing/stack-project.ts';

process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';

const composeFile = (stacks = ''): string => `x-skein:
  variables: cluster
  stacks: { shop: {}, web: {}, shop-pr-*: { files: preview.yaml }, ${stacks} }
services:
  web:
    image: app
    environment: ["PASSWORD=\${PASSWORD}"]
    ports: ["8080:80"]
    deploy: { replicas: 0 }
    x-skein: { routes: [{ host: shop.test, port: 80, tls: "off" }] }
`;
const PORTS = 'ports: !reset []';
const ROUTES =
  'x-skein: { routes: !override [{ host: "${COMPOSE_PROJECT_NAME}.preview.test", port: 80, tls: "off" }] }';
const previewFile = (...keys: readonly string[]): string =>
  `services: { web: { ${keys.join(', ')} } }`;

test('previews', async (t) => {
  await using undo = new AsyncDisposableStack();
  const { path, write, run } = undo.use(await openProject(undefined));
  const nodes = new Nodes(join(path, 'nodes'), STEADY_LEADER);
  undo.defer(() => nodes.stop('a'));
  await startWithConsole(nodes, 'a');
  const socket = nodes.socket('a');
  const cluster = undo.use(connect(socket));
  const channel = undo.use(new Channel({ to: 'socket', path: socket }));
  undo.adopt(process.cwd(), (before) => process.chdir(before));
  process.chdir(path);
  await write('compose.yaml', composeFile());
  await write('.env', 'PASSWORD=local');

  const through =
    (own: string) =>
    (name: Parameters<typeof run>[0], line = '', input = '') =>
      run(
        name,
        [`--socket=${own}`, ...line.split(' ').filter(Boolean)],
        new FakeTerminal({ input }),
      );
  const admin = through(socket);
  const hosts = ['*.preview.test'];
  await createToken(cluster, { name: 'ci', role: 'deployer', stack: 'shop-pr-*', hosts });
  const sockets = channel.service('TokenSockets').Open({ name: 'ci' });
  const opened = await sockets[Symbol.asyncIterator]().next();
  const key = through(opened.done === true ? assert.fail() : opened.value.path);
  const variablesOf = async (name: string): Promise<readonly string[]> =>
    containerOf((await findService(cluster.control, name)).spec).env;
  await admin('env:set', '--stack=shop PASSWORD', 'production');
  await admin('deploy', '--detach shop');

  await t.test('a missing variable is to be stored for the pattern', async () => {
    await write('preview.yaml', previewFile(PORTS, ROUTES));
    await assert.rejects(key('deploy', 'shop-pr-1'), /env import --stack 'shop-pr-\*' FILE/);
    await admin('env:set', '--stack=shop-pr-* OTHER', '1');
    await assert.rejects(admin('deploy', 'shop-pr-1'), /env set --stack 'shop-pr-\*' PASSWORD/);
    await admin('env:set', '--stack=shop-pr-* PASSWORD', 'preview');
  });

  await t.test(
    'what production has taken is refused with its fix, and a plan creates nothing',
    async () => {
      for (const skein of [admin, key]) {
        await write('preview.yaml', previewFile(ROUTES));
        await assert.rejects(skein('stack:diff', 'shop-pr-1'), /ports: !reset \[\]/);
        await write('preview.yaml', previewFile(PORTS));
        await assert.rejects(skein('deploy', '--dry-run shop-pr-1'), /routes: !override/);
        await assert.rejects(skein('deploy', 'shop-pr-7'), /routes: !override/);
        await write('preview.yaml', previewFile(PORTS, ROUTES));
        assert.match(
          (await skein('stack:diff', 'shop-pr-1')).stdout,
          /create service shop-pr-1_web/,
        );
      }
      assert.equal((await admin('stack:ls', '-q')).stdout, 'shop\n');
    },
  );

  await t.test("[PRV10] the advice for another stack's objects ends the refusal", async () => {
    const service = previewFile(PORTS, ROUTES, 'volumes: [data:/data]', 'secrets: [pw]');
    const source = 'environment: PASSWORD';
    const own = { volumes: 'data: {}', networks: 'default: {}', secrets: `pw: { ${source} }` };
    const fileWith = (entries: Partial<typeof own>): string =>
      Object.entries({ ...own, ...entries })
        .map(([kind, entry]) => `${kind}: { ${entry} }\n`)
        .join('');
    const reset = 'name: !reset null, external: !reset null';
    const fixed = await write(
      'fixed.yaml',
      fileWith({
        volumes: `data: { ${reset} }`,
        networks: `default: { ${reset} }`,
        secrets: `pw: { ${reset}, ${source} }`,
      }),
    );
    for (const entries of [
      { volumes: 'data: { name: shop_data }' },
      { volumes: 'data: { name: shop_data, external: true }' },
      { networks: 'default: { name: shop_default }' },
      { networks: 'default: { name: shop_default, external: true }' },
      { secrets: `pw: { name: shop_pw, ${source} }` },
      { secrets: 'pw: { name: shop_pw, external: true }' },
    ]) {
      await write('preview.yaml', `${service}\n${fileWith(entries)}`);
      for (const skein of [admin, key])
        await assert.rejects(
          skein('deploy', 'shop-pr-7'),
          /shop_[^]*"name: !reset null" and "external/,
        );
      await key('deploy', `--dry-run shop-pr-7 -c compose.yaml -c ${fixed}`);
    }
    assert.equal((await admin('stack:ls', '-q')).stdout, 'shop\n');
    await write('preview.yaml', previewFile(PORTS, ROUTES));
  });

  await t.test('a new preview that builds gets as far as its build', async () => {
    await write('preview.yaml', previewFile(PORTS, ROUTES, 'build: missing', 'pull_policy: build'));
    await assert.rejects(key('deploy', 'shop-pr-7'));
    assert.equal((await key('stack:ls', '-q')).stdout, 'shop-pr-7\n');
    await key('stack:rm', '--volumes --yes shop-pr-7');
    await write('preview.yaml', previewFile(PORTS, ROUTES));
  });

  await t.test("a deploy's result is the URL, and it has the pattern's variables", async () => {
    for (const [skein, stack] of [
      [admin, 'shop-pr-1'],
      [key, 'shop-pr-2'],
    ] as const) {
      const { stdout } = await skein('deploy', `--detach ${stack}`);
      assert.equal(stdout, `http://${stack}.preview.test\n`);
      assert.deepEqual(await variablesOf(`${stack}_web`), ['PASSWORD=preview']);
    }
  });

  await t.test(
    '[CHG57] in a preview, only a route that loses its protection needs consent',
    async () => {
      const deploy = async (...keys: readonly string[]) => {
        await write(
          'preview.yaml',
          `${previewFile(PORTS, ...keys)}\nvolumes: { old: {}, new: {} }`,
        );
        return key('deploy', '--detach shop-pr-5');
      };
      const closed = ROUTES.replace('port: 80', 'port: 80, allow: [203.0.113.0/24]');
      await deploy(ROUTES, 'volumes: ["old:/data"]');
      await deploy(closed, 'volumes: ["old:/data"]');
      assert.match((await deploy(closed, 'volumes: ["new:/data"]')).stderr, /is not copied/);
      await assert.rejects(key('rollback', '--detach shop-pr-5 1'), /loses its allow/);
      await key('rollback', '--detach shop-pr-5 2');
      await admin('service:rollback', '-d shop-pr-5_web');
      await assert.rejects(deploy(ROUTES), /loses its allow/);
      await key('stack:rm', '--volumes --yes shop-pr-5');
      await write('preview.yaml', previewFile(PORTS, ROUTES));
    },
  );

  await t.test('[MNG240] stack ls and the console show previews apart', async () => {
    await admin('env:set', '--stack=web PASSWORD', 'web');
    await admin(
      'deploy',
      `--detach web -c compose.yaml -c ${await write('web.yaml', previewFile(PORTS, ROUTES))}`,
    );
    await cluster.previews.ClaimPreview({ stack: 'shop-pr-3' });
    const table = String.raw`\n\nPREVIEW +URL +COMMIT +AGE +SERVICES +STATE\nshop-pr-1 +http://shop-pr-1.preview.test .*second.* 1 +idle\nshop-pr-2 .*\nshop-pr-3 .* 0 +unknown\n$`;
    assert.match((await admin('stack:ls')).stdout, new RegExp(`^NAME.*\nshop .*\nweb .*${table}`));
    assert.match((await key('stack:ls')).stdout, new RegExp(`^NAME.*${table}`));
    assert.equal((await key('stack:ls', '-q -f name=shop-pr-2')).stdout, 'shop-pr-2\n');
    const lines = (await admin('stack:ls', '--format=json')).stdout.trim().split('\n');
    assert.deepEqual(JSON.parse(lines[0] ?? ''), { name: 'shop', services: 1, state: 'idle' });
    assert.partialDeepStrictEqual(JSON.parse(lines[2] ?? ''), {
      name: 'shop-pr-1',
      preview: { pattern: 'shop-pr-*', urls: ['http://shop-pr-1.preview.test'] },
    });

    const api = await ConsoleApi.logIn((await createConsoleLogin(cluster, 'ana')).url);
    using live = await api.live({ view: 'services' });
    const { services, previews } = await live.until(({ view }) => view);
    assert.deepEqual(
      services.map(({ stack }) => stack),
      ['shop', 'web', 'shop-pr-1', 'shop-pr-2'],
    );
    assert.deepEqual(
      previews.map(({ stack }) => stack),
      ['shop-pr-1', 'shop-pr-2'],
    );
  });

  await t.test('[MNG241] without the files, a command names its preview too', async () => {
    // A deploy would wait for the proxy, which this node does not run.
    for (const user of ['other', 'last']) {
      await write('preview.yaml', previewFile(PORTS, 'x-skein: !reset null', `user: ${user}`));
      await Promise.all(['shop-pr-1', 'shop-pr-2'].map((stack) => key('deploy', `--yes ${stack}`)));
    }
    using elsewhere = new DisposableStack();
    elsewhere.defer(() => process.chdir(path));
    process.chdir('/');
    await Promise.all([key('rollback', 'shop-pr-2'), admin('rollback', 'shop-pr-1')]);
    assert.match((await key('stack:history', 'shop-pr-2')).stdout, /rollback to 2/);
    assert.match((await key('stack:services', 'shop-pr-2')).stdout, /shop-pr-2_web/);
    assert.match((await key('service:inspect', 'shop-pr-2_web')).stdout, /user: other/);
    await key('logs', 'shop-pr-2_web');
    await key('logs', '--stack=shop-pr-2');
    await assert.rejects(
      key('stack:rm', '--volumes --yes shop'),
      /limited to the previews shop-pr-\*, and the command names none of them$/,
    );
    const { stderr } = await key('stack:rm', '--volumes --yes shop-pr-2 shop-pr-3 shop-pr-4');
    assert.equal(
      stderr,
      'Note: stack shop-pr-4 has no services or volumes to remove; check the name\n',
    );
    assert.equal((await key('stack:ls', '-q')).stdout, 'shop-pr-1\n');
  });

  await t.test(
    '[MNG242] an entry of its own makes a preview ordinary, if an admin consents',
    async () => {
      await write('compose.yaml', composeFile('shop-pr-1: { files: preview.yaml }'));
      assert.match(
        (await admin('stack:diff', 'shop-pr-1')).stderr,
        /Warning: .* makes it an ordinary stack/,
      );
      await assert.rejects(admin('deploy', 'shop-pr-1'), /ordinary stack.* Add --yes/);
      await assert.rejects(admin('deploy', '--yes --refuse-dangerous shop-pr-1'), /ordinary stack/);
      await assert.rejects(key('deploy', '--yes shop-pr-1'), /MakeOrdinary.* admin/);
      assert.equal((await key('stack:ls', '-q')).stdout, 'shop-pr-1\n');
      await admin('deploy', '--detach --yes shop-pr-1');
      assert.equal((await key('stack:ls', '-q')).stdout, '');
      await admin('env:set', '--yes --stack=shop-pr-* PASSWORD', 'later');
      await admin('deploy', '--detach shop-pr-1');
      assert.deepEqual(await variablesOf('shop-pr-1_web'), ['PASSWORD=preview']);
      await assert.rejects(key('stack:rm', '--volumes --yes shop-pr-1'), /an ordinary stack/);
      await write('compose.yaml', composeFile());
      await assert.rejects(admin('deploy', 'shop-pr-1'), /an ordinary stack/);
    },
  );
});
