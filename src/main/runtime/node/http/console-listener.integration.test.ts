import assert from 'node:assert/strict';
import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { HttpApi, startWithConsole } from '../../../../../test/support/http-api.ts';
import { Nodes } from '../../../../../test/support/nodes.ts';
import { connect, createToken } from '../../../api.ts';
import { KeyFiles } from '../../../cluster/ca/key-files.ts';
import { consoleSettingsOf } from '../../../cli/flags/console-flags.ts';
import { silentLog } from '../../../log.ts';

const CALL = 'Tokens/Identify';

const tlsOf = (address: string) => consoleSettingsOf({ 'listen-console': address })?.tls;

test('[WEB4] only loopback is served without TLS', () => {
  for (const address of ['127.0.0.1:1', '127.8.0.1', '[::1]:1', 'localhost:1']) {
    assert.equal(tlsOf(address), undefined, address);
  }
  for (const address of ['0.0.0.0:1', ':1', '[::]:1', '10.0.0.1', '127.0.0.1.example:1']) {
    assert.equal(tlsOf(address), 'node', address);
  }
  assert.equal(consoleSettingsOf({ 'listen-console': 'none' }), undefined);
  assert.throws(() => tlsOf('7950'), /expected HOST:PORT/);
});

test('the HTTP listener', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-listener-'));
  const nodes = new Nodes(directory.path);
  await using running = new AsyncDisposableStack();
  for (const name of ['a', 'b']) running.defer(() => nodes.stop(name));
  const node = await startWithConsole(nodes, 'a');
  using cluster = connect(nodes.socket('a'));
  const { bearer } = await createToken(cluster, { name: 'ci', role: 'admin' });
  const api = new HttpApi(node, bearer);
  const statusWith = async (options: object): Promise<number> =>
    (await new HttpApi(node, bearer, options).call(CALL)).status;

  await t.test('[WEB2] every path needs a token', async () => {
    const other = `${bearer.slice(0, -1)}${bearer.endsWith('0') ? '1' : '0'}`;
    for (const wrong of [undefined, '', 'x', other]) {
      for (const path of [`/api/${CALL}`, '/', '/unknown']) {
        const response = await new HttpApi(node, wrong, { path }).open(CALL);
        assert.deepEqual(
          [response.statusCode, response.headers['www-authenticate']],
          [401, 'Bearer'],
        );
        response.destroy();
      }
    }
    assert.equal((await api.call(CALL, '')).json.token.name, 'ci');
    assert.equal(await statusWith({ path: '/unknown' }), 404);
    assert.equal(await statusWith({ method: 'PUT' }), 405);
    assert.equal((await api.call('constructor/name')).status, 404);
  });

  await t.test('[WEB3] foreign hosts and origins are refused', async () => {
    for (const [headers, status] of [
      [{ host: 'localhost:8000' }, 200],
      [{ host: 'localhost:8000', origin: 'http://localhost:8000' }, 200],
      [{ host: 'localhost:8000', origin: 'http://localhost:8001' }, 403],
      [{ origin: 'null' }, 403],
      [{ host: 'localhost.example' }, 403],
      [{ host: 'localhost@example' }, 400],
    ] as const) {
      assert.equal(await statusWith({ headers }), status, JSON.stringify(headers));
    }
  });

  await t.test('[WEB6] large and malformed requests are refused', async () => {
    const kept = new HttpApi(node, bearer, { headers: { connection: 'keep-alive' } });
    assert.equal((await kept.call(CALL, ' '.repeat((4 << 20) + 1))).status, 413);
    assert.equal(await statusWith({ headers: { padding: 'x'.repeat(17 << 10) } }), 431);
    for (const body of ['{', '[]', '['.repeat(100), '{"unknown":1}']) {
      assert.equal((await api.call(CALL, body)).json.code, 'INVALID_ARGUMENT', body);
    }
  });

  await t.test('[WEB1] a taken port is a warning by default, and an error when named', async () => {
    const port = node.console?.port ?? assert.fail();
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
    const taken = /cannot serve the HTTP API at 127.0.0.1:\d+: .*--listen-console/;
    await assert.rejects(startWithConsole(nodes, 'b', { console: { port } }), taken);
    await startWithConsole(nodes, 'b', { console: { port, isDefault: true }, log });
    await nodes.stop('b');
    assert.equal(warnings.filter((text) => taken.test(text)).length, 1);
  });

  await t.test("[WEB4] TLS uses the node's certificate or the given files", async () => {
    const file = (name: string, of: string): string =>
      join(nodes.stateDir(of), 'certificates', name);
    const files = { cert: file('swarm-node.crt', 'b'), key: file('swarm-node.key', 'b') };
    await nodes.stop('a');
    const mismatched = { ...files, cert: file('swarm-node.crt', 'a') };
    await assert.rejects(
      startWithConsole(nodes, 'a', { console: { tls: mismatched } }),
      /--console-key/,
    );
    const given = await startWithConsole(nodes, 'a', { console: { tls: 'node' } });
    const ca = await readFile(file('swarm-root-ca.crt', 'a'), 'utf8');
    const trusting = { ca, servername: 'swarm-manager', headers: { host: 'manager.example' } };
    assert.equal((await new HttpApi(given, bearer, trusting).call(CALL)).status, 200);
    await assert.rejects(new HttpApi(given, bearer).call(CALL), { code: 'ECONNRESET' });
    await nodes.stop('a');
    // Node does not read a key file with the headers that a node adds.
    const key = join(directory.path, 'key.pem');
    await writeFile(key, (await new KeyFiles(file('', 'b')).load())?.keyPem ?? '');
    const other = await startWithConsole(nodes, 'a', { console: { tls: { ...files, key } } });
    const otherCa = await readFile(file('swarm-root-ca.crt', 'b'), 'utf8');
    assert.equal(
      (await new HttpApi(other, bearer, { ...trusting, ca: otherCa }).call(CALL)).status,
      200,
    );
  });
});
