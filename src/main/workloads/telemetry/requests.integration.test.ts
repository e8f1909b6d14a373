/** The request log on whole nodes in this process: a manager without an executor, and a worker with the task. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import { ConsoleApi } from '../../../../test/support/console-api.ts';
import { startWithConsole } from '../../../../test/support/http-api.ts';
import { HttpsClient } from '../../../../test/support/https-client.ts';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { killMarked } from '../../../../test/support/programs.ts';
import { until } from '../../../../test/support/until.ts';
import { localRootCertificate } from '../../../shared/client/routes/certificates.ts';
import { connect, createToken, type TokenOptions } from '../../api.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { COMMANDS } from '../../commands/index.ts';

const MARK = `SKEIN_TEST_REQUESTS=${process.pid}`;
const TASK = `require('http').createServer((q, r) => r.writeHead(q.url === '/app/fails' ? 500 : 200).end('hello')).listen(process.env.PORT, '127.0.0.1')`;
const listen = { host: '127.0.0.1', port: 0 };
const mesh = { publish: [], listen, edge: { http: [], https: [listen] } };

test('the request log of a cluster', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-requests-'));
  const nodes = new Nodes(directory.path);
  await using running = new AsyncDisposableStack();
  running.defer(() => killMarked(MARK));
  for (const name of ['m', 'w']) running.defer(() => nodes.stop(name));
  const manager = await startWithConsole(nodes, 'm', { executor: undefined, mesh });
  const joins = await nodes.joinWith('worker', manager);
  const executor = { kind: 'process', stateDir: join(nodes.stateDir('w'), 'tasks') } as const;
  await nodes.start('w', joins, 0, { executor, mesh });
  using cluster = connect(nodes.socket('m'));
  const config = await Config.load(join(import.meta.dirname, '../../../..'));
  const origin = `http://127.0.0.1:${manager.console?.port}`;

  async function skein(name: keyof typeof COMMANDS, ...words: string[]): Promise<FakeTerminal> {
    const command = new (await COMMANDS[name]())(['--socket', nodes.socket('m'), ...words], config);
    assert.ok(command instanceof ClientCommand);
    const terminal = (command.terminal = new FakeTerminal());
    await command.run();
    return terminal;
  }
  const logs = (...words: string[]) => skein('logs', '--requests', ...words);
  const paths = async (...words: string[]): Promise<string> =>
    [...(await logs(...words)).stdout.matchAll(/shop\.test(?!\/app\/ready)(\S+)/g)]
      .map(([, path]) => path)
      .join(' ');
  const shows = (path: string) =>
    until(`${path} is logged`, TIMEOUT_MS, async () => (await paths()).includes(path));
  const holder = async (options: TokenOptions) =>
    new ConsoleApi(origin, (await createToken(cluster, options)).bearer);
  const clientOf = (name: string) =>
    until(`${name} serves the route`, TIMEOUT_MS, async () => {
      const [{ id }, entries] = [await nodes.object(name), await cluster.edge.ListEntryNodes({})];
      const port = entries.nodes.find(({ nodeId }) => nodeId === id)?.listeners[0]?.port;
      if (!port) return false;
      const site = { host: 'shop.test', port, ca: await localRootCertificate(cluster) };
      const client = running.use(new HttpsClient(site, 'HTTP/1.1'));
      return (await client.fetch('/app/ready')).status === 200 && client;
    });

  const flags = ['--name=shop_web', '--label=com.docker.stack.namespace=shop', `--env=${MARK}`];
  const where = ['--route=shop.test/app:80', '--constraint=node.hostname==w'];
  await skein('service:create', '-d', ...flags, ...where, 'none', process.execPath, '-e', TASK);
  const [m, w] = [await clientOf('m'), await clientOf('w')];

  await t.test('[RQL2] [RQL3] the command merges and filters, and has no secret', async () => {
    const headers = {
      authorization: 'secret',
      cookie: 'secret',
      referer: 'secret',
      'user-agent': 'probe',
    };
    for (const [client, path] of [
      [m, '/app/1'],
      [w, '/app/2'],
      [m, '/other'],
    ] as const) {
      await client.fetch(`${path}?token=secret`, { headers });
      await shows(path);
    }
    await w.fetch('/app/fails');
    await shows('/app/fails');
    assert.equal(await paths('--host=Shop.test'), '/app/1 /app/2 /other /app/fails');
    assert.equal(await paths('--status=404,5xx'), '/other /app/fails');
    assert.equal(await paths('shop_web', '--tail=2'), '/app/2 /app/fails');
    assert.equal(await paths('--path=/app/', '--node=m'), '/app/1');
    assert.equal((await paths('--until=1h')) + (await paths('--host=blog.test')), '');
    assert.equal(await paths('--slower-than=1h'), '');
    assert.equal(await paths('--slower-than=1us', '--path=/app/', '--tail=1'), '/app/fails');
    assert.match(
      (await logs('--status=404')).stdout,
      /^\S+Z -@m \| 127\.0\.0\.1 404 GET shop\.test\/other [\d.]+ms \d+B \(proxy: no route .*\)\n$/,
    );
    const { stdout, stderr } = await logs('--format=json', '--path=/app/1');
    assert.partialDeepStrictEqual(JSON.parse(stdout), {
      stack: 'shop',
      bytes: 5,
      userAgent: 'probe',
    });
    assert.doesNotMatch(stdout, /secret/);
    assert.equal(stderr + (await skein('logs')).stdout, '');
    await assert.rejects(logs('typo'), /service typo not found/);
    await assert.rejects(logs('--status=bad'), /--status.* such as 404/);
    await assert.rejects(logs('--slower-than=1'), /--slower-than.* duration/);
  });

  await t.test("[RQL7] the console follows, within a token's role and stack", async () => {
    const viewer = await holder({ name: 'viewer', role: 'viewer' });
    await assert.rejects(viewer.live({ view: 'requests' }), /403/);
    const blog = await holder({ name: 'blog', role: 'admin', stack: 'blog' });
    using other = await blog.live({ view: 'requests', references: ['shop_web'] });
    assert.deepEqual(await other.until(({ view }) => view?.requests), []);
    const shop = await holder({ name: 'shop', role: 'operator', stack: 'shop' });
    using past = await shop.live({ view: 'requests', status: '500', until: Date.now() });
    await past.until(({ view }) => view?.requests?.map(({ path }) => path).join() === '/app/fails');
    using live = await shop.live({ view: 'requests' });
    await live.until(({ view }) => view?.requests);
    for (const path of ['/other', '/app/new']) await m.fetch(path);
    await live.until(({ view }) => view?.requests?.[0]?.path === '/app/new');
    assert.doesNotMatch(JSON.stringify(live.frames), /\/other/);
  });

  await t.test('[CNS21] the console shows the address and its certificate', async () => {
    const api = await holder({ name: 'site', role: 'viewer', stack: 'shop' });
    using live = await api.live({ view: 'stack', name: 'shop' });
    const { url } = await live.until(({ view }) =>
      view?.services[0]?.addresses.find(({ certificate }) => certificate.state === 'valid'),
    );
    assert.match(url, /^https:\/\/shop\.test:\d+\/app$/);
  });

  await t.test('[MET8] latencies are a histogram', async () => {
    const { bearer } = await holder({ name: 'metrics', role: 'viewer' });
    const url = `${origin}/nodes/${(await nodes.object('m')).id}/metrics`;
    const count = (await logs('--node=m', 'shop_web')).stdout.trim().split('\n').length;
    const text = await until('all are counted', TIMEOUT_MS, async () => {
      const all = await (
        await fetch(url, { headers: { authorization: `Bearer ${bearer}` } })
      ).text();
      assert.match(all, new RegExp(`latency_seconds_count{service="shop_web".*} ${count}\n`));
      return all;
    });
    assert.deepEqual(text.match(/TYPE skein_http_latency.*/g), [
      'TYPE skein_http_latency_seconds histogram',
    ]);
    assert.match(text, new RegExp(`le="\\+Inf"} ${count}\n`));
    const buckets = [...text.matchAll(/_bucket.* (\d+)/g)].map(([, value]) => Number(value));
    assert.deepEqual(
      buckets,
      buckets.toSorted((a, b) => a - b),
    );
  });

  await t.test(
    '[RQL3] [RQL6] a stopped node is named and loses nothing; the switch reaches all nodes',
    async () => {
      await skein('cluster:update', '--request-log=off');
      await until(
        'both know',
        TIMEOUT_MS,
        async () => (await logs()).stderr.match(/turned off/g)?.length === 2,
      );
      await skein('cluster:update', '--request-log=on');
      await until('both log again', TIMEOUT_MS, async () => (await logs()).stderr === '');
      await w.fetch('/app/ready');
      await w.fetch('/app/last');
      await nodes.stop('w');
      assert.match((await logs()).stderr, /^warning: node w /);
      await nodes.start('w', joins, 0, { executor, mesh });
      await shows('/app/last');
      assert.equal((await logs()).stderr, '');
    },
  );
});
