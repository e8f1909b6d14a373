/** The protocol of Docker's secret providers, against a small server that speaks it. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, beforeEach, describe, test } from 'node:test';
import { SecretPlugin } from '../../../../test/support/secret-plugin.ts';
import { Secret, Task } from '../../../shared/wire/gen/objects.ts';
import { testCluster } from '../../cluster/ca/testing/identities.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { secretDrivers } from './secret-drivers.ts';

const secretOf = (driver: string): Secret =>
  Secret.create({
    id: 's1',
    spec: { annotations: { name: 'key', labels: { path: 'web/key' } }, driver: { name: driver } },
  });

const task = Task.create({
  id: 't1',
  nodeId: 'n1',
  serviceId: 'v1',
  slot: 2,
  serviceAnnotations: { name: 'web', labels: { tier: 'gold' } },
  spec: { runtime: { case: 'container', value: { image: 'nginx', hostname: 'www' } } },
  endpoint: { spec: { ports: [{ targetPort: 80, publishedPort: 8080 }] } },
});

const value = (text: string): object => ({ Value: Buffer.from(text).toString('base64') });

describe('a driver of secrets', () => {
  let directory: string;
  let plugin: SecretPlugin;
  let drivers: ReturnType<typeof secretDrivers>;

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'skein-plugins-'));
    plugin = new SecretPlugin(() => value('sesame'));
    await plugin.listen(join(directory, 'vault.sock'));
    drivers = secretDrivers([join(directory, 'nowhere'), directory]);
  });
  beforeEach(() => {
    plugin.answer = () => value('sesame');
    plugin.asked.length = 0;
  });
  after(async () => {
    await plugin[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });

  test('is asked as a Docker manager asks', async () => {
    const given = await drivers.get(secretOf('vault'), task);
    assert.deepEqual([given.value.toString(), given.isForOne], ['sesame', false]);
    assert.deepEqual(plugin.asked, [
      {
        path: '/SecretProvider.GetSecret',
        accept: 'application/vnd.docker.plugins.v1.2+json',
        body: {
          SecretName: 'key',
          SecretLabels: { path: 'web/key' },
          ServiceHostname: 'www',
          ServiceID: 'v1',
          ServiceName: 'web',
          ServiceLabels: { tier: 'gold' },
          ServiceEndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
          TaskID: 't1',
          TaskName: 'web.2.t1',
          TaskImage: 'nginx',
          NodeID: 'n1',
        },
      },
    ]);
    plugin.answer = () => ({ ...value('sesame'), DoNotReuse: true });
    assert.equal((await drivers.get(secretOf('vault'), task)).isForOne, true);
  });

  test('causes an error if it reports one, or returns an empty or oversized value', async () => {
    const cases: readonly (readonly [object, RegExp])[] = [
      [{ Err: 'it is sealed' }, /^secret key: plugin "vault": it is sealed$/],
      [{}, /secret data must be larger than 0/],
      [value('x'.repeat(512_000)), /less than 512000 bytes/],
      [value('x'.repeat(1_000_000)), /the response is too large/],
    ];
    for (const [answer, expected] of cases) {
      plugin.answer = () => answer;
      await assert.rejects(drivers.get(secretOf('vault'), task), { message: expected });
    }
  });

  test('is not found by a name that is a path out of the plugin directory', async () => {
    assert.equal(await drivers.problem('vault'), undefined);
    const deeper = secretDrivers([join(directory, 'nowhere')]);
    for (const name of ['other', '../vault', '/vault', '', '.', 'a/../../vault']) {
      assert.match((await deeper.problem(name)) ?? '', /^not found: this manager has no/, name);
    }
    assert.deepEqual(plugin.asked.length, 1);
  });

  test('is found by the files that name its address', async () => {
    const other = new SecretPlugin(() => value('by port'));
    const { certificatePem, keyPem, rootPem } = await (
      await testCluster()
    ).member('n1', Role.WORKER);
    const secure = new SecretPlugin(
      () => value('by TLS'),
      (listener) => createServer({ cert: certificatePem, key: keyPem }, listener),
    );
    try {
      const [port, securePort] = [await other.listen(0), await secure.listen(0)];
      const tls = { CAFile: join(directory, 'ca.pem') };
      const address = `https://127.0.0.1:${securePort}`;
      writeFileSync(tls.CAFile, rootPem);
      mkdirSync(join(directory, 'deep'));
      const files = {
        'port.spec': `tcp://127.0.0.1:${port}\n`,
        'deep/deep.spec': `unix://${join(directory, 'vault.sock')}`,
        'anybody.json': JSON.stringify({ Addr: address, TLSConfig: { InsecureSkipVerify: true } }),
        'checked.json': JSON.stringify({ Name: 'checked', Addr: address, TLSConfig: tls }),
        'wrong.spec': 'somewhere',
        'broken.json': '{',
        'gone.spec': `unix://${join(directory, 'gone.sock')}`,
      };
      for (const [name, content] of Object.entries(files)) {
        writeFileSync(join(directory, name), content);
      }
      const get = async (name: string): Promise<string> =>
        (await drivers.get(secretOf(name), task)).value.toString();
      assert.deepEqual(
        [await get('port'), await get('deep'), await get('anybody')],
        ['by port', 'sesame', 'by TLS'],
      );
      await assert.rejects(get('checked'), /certificate/i);
      await assert.rejects(get('wrong'), /wrong.spec contains no address such as/);
      await assert.rejects(get('broken'), /broken.json does not describe a plugin/);
      await assert.rejects(get('gone'), /ENOENT/);
    } finally {
      await other[Symbol.asyncDispose]();
      await secure[Symbol.asyncDispose]();
    }
  });
});
