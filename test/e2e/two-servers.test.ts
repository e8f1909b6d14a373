/**
 * From a laptop to two hosts that have only sshd, systemd and Docker 28: a cluster file, a site with HTTPS, privacy
 * and a teammate's key. Pebble stands in for Let's Encrypt. three-commands.test.ts deploys the shop in this way.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { WAIT_MS } from '../support/hosts.ts';
import { HttpsClient, VERSIONS } from '../support/https-client.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { RUNS_LONG } from '../support/long.ts';
import { pebbleMissing, startPebble } from '../support/pebble.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { checkPrivacy, withoutWireGuardTools } from './privacy-scenario.ts';

const HOST = 'shop.example.com';

const STACK = `x-app: &app
  build: { dockerfile_inline: "FROM busybox\\nCOPY index.html /www/" }
  stop_grace_period: 0s
services:
  migrate: { <<: *app, command: ['true'], deploy: { mode: replicated-job } }
  web:
    <<: *app
    command: [httpd, -f, -p, '8000', -h, /www]
    expose: [8000]
    x-skein: { routes: [${HOST}] }
    depends_on: { migrate: { condition: service_completed_successfully } }
    deploy: { replicas: 2, update_config: { monitor: 1s } }
`;

const skip = whyNoLaptop() ?? pebbleMissing();

test('a laptop sets up two servers, and deploys a site with HTTPS', { skip }, async (t) => {
  using undo = new Undo();
  const { laptop, addServer, skein, describe } = await bootLaptop(
    undo,
    new LabNetwork(undo, 'public'),
    {
      stack: 'shop',
      images: ['busybox'],
    },
  );
  const [one, two] = await Promise.all([addServer('one', 'busybox'), addServer('two', 'node')]);
  const pebble = await startPebble(undo, {
    address: laptop.address,
    prefix: laptop.namespace.prefix,
    challenges: { host: two.address, port: 80 },
  });
  const trySkein = (...words: readonly string[]) => laptop.try('./skein', ...words);

  const lines = [
    `  ssh://root@${one.address}: { role: manager }\n`,
    `  ssh://root@${two.address}: { role: worker }\n`,
  ];
  async function apply(
    listed: readonly string[],
    expected: number,
    ...flags: readonly string[]
  ): Promise<string> {
    await laptop.write('cluster.yaml', `name: prod\nservers:\n${listed.join('')}`);
    const { code, stdout, stderr } = await trySkein('cluster', 'apply', ...SETUP, ...flags);
    assert.equal(code, expected, stderr + stdout);
    return stderr + stdout;
  }

  await t.test('[CFL1] [CFL4] a cluster file creates a cluster only with --create', async () => {
    assert.match(await apply(lines, 1, '--yes'), /add --create/);
    if (RUNS_LONG)
      assert.match(await apply(lines, 1, '--create', '--dry-run'), /^Create the empty cluster/);
  });

  await t.test('[SET20] the set-up installs what encryption needs', async () => {
    await withoutWireGuardTools(two);
    const output = await apply(lines, 0, '--create', '--yes');
    assert.match(output, /installing wireguard-tools[^]*Create the empty cluster/);
    assert.doesNotMatch(output, /warning: .*wireguard/);
  });

  await t.test(
    '[CFL1] [CFL2] a node that the file lacks stays, and is listed with its removal command',
    async () => {
      assert.match(await apply(lines.slice(0, 1), 1, '--yes'), /node two .*\n +skein node retire /);
    },
  );

  // Only a test needs this command: the default authority is Let's Encrypt.
  await laptop.write('pebble.pem', readFileSync(pebble.caFile, 'utf8'));
  await skein(
    'cluster',
    'update',
    `--acme-directory=${pebble.directoryUrl}`,
    '--acme-ca-file=pebble.pem',
  );

  async function homes(): Promise<true> {
    for (const { address } of [one, two]) {
      for (const version of VERSIONS) {
        using client = new HttpsClient(
          { host: HOST, address, port: 443, ca: pebble.rootPem },
          version,
        );
        assert.equal((await client.fetch('/')).text, 'hello');
      }
    }
    return true;
  }

  await t.test(
    'a deploy sends the image once and prints the address, and both nodes serve it over HTTPS',
    async () => {
      await laptop.write('shop/compose.yaml', STACK);
      await laptop.write('shop/index.html', 'hello');
      const output = await skein(
        ...'stack deploy --verbose --strict --timeout=5m -c shop/compose.yaml shop'.split(' '),
      );
      assert.match(
        output,
        /shop\/migrate: sent (\d+) of \1 layers .*\nshop\/web: sent 0 of \1 layers\n/,
      );
      assert.ok(output.includes(`https://${HOST}`), output);
      for (const host of [one, two]) assert.match(await host.sh('docker ps'), / shop_web\./);
      await until('both nodes answer over HTTPS', WAIT_MS, homes).catch(async (cause: unknown) => {
        throw new Error(`${output}${await describe()}`, { cause });
      });
    },
  );

  await t.test('HTTP is redirected to HTTPS', async () => {
    const format = '%{http_code} %{redirect_url}';
    const resolve = `${HOST}:80:${two.address}`;
    const curl = 'curl -sS -o /dev/null -w "$1" --resolve "$2" "$3"';
    const answer = await laptop.sh(curl, format, resolve, `http://${HOST}/orders`);
    assert.match(answer, /^30[18] https:\/\/shop\.example\.com\/orders$/);
  });

  await t.test('[EDG15] a connection made while its node restarts is answered', async () => {
    const curl = 'curl -sS -o /dev/null -w "%{http_code}" --resolve "$1" "$2"';
    await two.sh('systemctl stop skein-worker');
    const [status] = await Promise.all([
      laptop.sh(curl, `${HOST}:80:${two.address}`, `http://${HOST}/`),
      two.sh('systemctl start skein-worker'),
    ]);
    assert.equal(status, '308');
    await until('both nodes answer over HTTPS', WAIT_MS, homes);
  });

  await checkPrivacy(t, { laptop, one, two, skein });

  await t.test(
    "[TOK25] a new manager accepts a teammate's key, until its token is removed",
    async () => {
      await laptop.sh('ssh-keygen -q -t ed25519 -N "" -f ana');
      await laptop.write(
        '.ssh/config',
        `Host ana\nHostName ${two.address}\nUser root\nIdentityFile ~/ana\n`,
      );
      await skein('token', 'create', 'ana', '--role=viewer', '--ssh-key=ana.pub');
      await skein('node', 'promote', 'two');
      const hasKey = async (): Promise<boolean> =>
        (await two.sh('cat .ssh/authorized_keys')).includes('--as ana ');
      await until('two has the key', WAIT_MS, hasKey);
      assert.match(await skein('service', 'ls', '--socket=ssh://ana'), /shop_web/);
      assert.match(
        (await trySkein('service', 'rm', '--socket=ssh://ana', 'shop_web')).stderr,
        /token "?ana/,
      );
      await skein('token', 'rm', 'ana');
      await until('two has no key', WAIT_MS, async () => !(await hasKey()));
    },
  );
});
