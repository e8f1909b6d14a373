/**
 * A set-up, a deploy and `node add`, from a laptop to two hosts that have only sshd, systemd and Docker 28. Pebble stands
 * in for Let's Encrypt, and the public images are loaded beforehand, because there is no registry.
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { BUILDX_DIRECTORY } from '../docker-clients/clients.ts';
import { VERSIONS } from '../support/https-client.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { RUNS_LONG } from '../support/long.ts';
import { pebbleMissing, startPebble } from '../support/pebble.ts';
import type { Order } from '../support/shop/customers.ts';
import { HttpsCustomer } from '../support/shop/https-customer.ts';
import { SHOP_DIRECTORY } from '../support/shop/shop.ts';
import type { SshHost } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { checkPrivacy, withoutWireGuardTools } from './privacy-scenario.ts';

const HOST = 'shop.example.com';
const WAIT_MS = 180_000;
const DEPLOY = [
  'stack',
  'deploy',
  '--verbose',
  '-c',
  'shop/compose.https.yaml',
  '--strict',
  '--timeout=5m',
  'shop',
];

const LOCAL_STACK = `services:
  hello:
    build: { dockerfile_inline: "FROM node:26-alpine\\nARG WORD\\nENV WORD=$$WORD", args: [WORD=built] }
    command: [sleep, '900']
    stop_grace_period: 1s
`;

/** The image has other files in /usr/local/bin, which the mount must hide. */
const BINDS_STACK = `services:
  app:
    image: redis:7-alpine
    entrypoint: [sh, -c, 'cat /data/note >>/data/starts; exec sleep 900']
    stop_grace_period: 0s
    volumes: [./data:/data, ./note:/data/note, ./tools:/usr/local/bin:ro]
`;

const CI_STACK = `volumes: { data: {} }
services:
  web:
    build:
      dockerfile_inline: "FROM node:26-alpine\\nCOPY --from=lib /word /"
      additional_contexts: [lib=service:lib]
    command: [node, -e, "console.log('started'); http.createServer((_, r) => r.end()).listen(80)"]
    stop_grace_period: 0s
    volumes: [data:/data]
    # Only this node has the backup target's directory.
    deploy: { placement: { constraints: [node.hostname == one] } }
    x-skein: { routes: [{ host: app.test, port: 80 }] }
  lib:
    build: { dockerfile_inline: "FROM scratch\\nCOPY word /" }
    deploy: { replicas: 0 }
`;

const PREVIEW_STACK = `x-skein: { stacks: { app: {}, app-pr-*: {} } }
volumes: { data: {} }
services:
  web:
    build: { dockerfile_inline: "FROM node:26-alpine" }
    command: [node, -e, "http.createServer((_, r) => r.end()).listen(80)"]
    stop_grace_period: 0s
    volumes: [data:/data]
    deploy: { update_config: { monitor: 1s } }
    x-skein: { routes: [{ host: "\${COMPOSE_PROJECT_NAME}.preview.test", port: 80 }] }
`;

type Home = { readonly visits: number; readonly replica: string; readonly release?: number };
type ImageRow = { readonly name: string; readonly digest: string; readonly usedBy: string[] };

const blobCount = async (manager: SshHost): Promise<number> =>
  Number(await manager.sh('find /var/lib/skein/images -type f | wc -l'));

const skip = whyNoLaptop() ?? pebbleMissing();

test('from a laptop to HTTPS in three commands', { skip, timeout: 900_000 }, async (t) => {
  using undo = new Undo();
  const network = new LabNetwork(undo, 'public');
  const { laptop, addServer, skein, describe } = await bootLaptop(undo, network, {
    stack: 'shop',
    images: ['node'],
  });
  const [one, two] = await Promise.all([
    addServer('one', 'postgres', 'redis'),
    addServer('two', 'postgres', 'redis'),
  ]);
  const hosts = [one, two];
  const pebble = await startPebble(undo, {
    address: laptop.address,
    prefix: laptop.namespace.prefix,
    challenges: { host: two.address, port: 80 },
  });

  await laptop.write('pebble.pem', readFileSync(pebble.caFile, 'utf8'));
  await laptop.sh('cp -r "$1" shop', SHOP_DIRECTORY);
  await laptop.write('shop/.env', `SHOP_HOST=${HOST}\n`);

  const trySkein = (...words: readonly string[]) => laptop.try(...skeinCommand(), ...words);

  await using customers = new AsyncDisposableStack();
  const all = hosts.flatMap(({ address }) =>
    VERSIONS.map((version) =>
      customers.use(
        new HttpsCustomer({ host: HOST, address, port: 443, ca: pebble.rootPem }, version),
      ),
    ),
  );
  const homes = (): Promise<Home[]> =>
    Promise.all(all.map((customer) => customer.request<Home>('/')));
  const containers = async (): Promise<string[]> =>
    Promise.all(hosts.map((host) => host.sh('docker ps --format "{{.Names}}" | sort')));

  const startMs = performance.now();
  const seconds = (): string => `${((performance.now() - startMs) / 1000).toFixed(1)} s`;
  await skein('cluster', 'init', `ssh://root@${one.address}`, ...SETUP);
  t.diagnostic(`cluster init ended after ${seconds()}`);
  await withoutWireGuardTools(two);
  const added = await skein('node', 'add', `ssh://root@${two.address}`, ...SETUP);
  t.diagnostic(`node add ended after ${seconds()}`);
  // Only a test needs this command: the default authority is Let's Encrypt.
  await skein(
    'cluster',
    'update',
    `--acme-directory=${pebble.directoryUrl}`,
    '--acme-ca-file=pebble.pem',
  );
  const first = await skein(...DEPLOY);
  await until('both nodes answer over HTTPS', WAIT_MS, homes).catch(async (cause: unknown) => {
    throw new Error(`${first}${await describe()}`, { cause });
  });
  t.diagnostic(`from bare hosts to the first answer over HTTPS: ${seconds()}`);

  await t.test(
    'the deploy sends the image once, prints the address, and both nodes run it',
    async () => {
      assert.match(
        first,
        /shop\/migrate: sent (\d+) of \1 layers .*\nshop\/web: sent 0 of \1 layers\n/,
      );
      assert.ok(first.includes(`https://${HOST}`), first);
      for (const names of await containers()) assert.match(names, /^shop_web\./m);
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

  if (RUNS_LONG) {
    await t.test('a deploy without a change sends nothing and restarts nothing', async () => {
      const before = await containers();
      const output = await skein(...DEPLOY);
      assert.match(output, /shop\/web: unchanged/);
      assert.doesNotMatch(output, /sending layer/);
      assert.deepEqual(await containers(), before);
      assert.equal(pebble.issued(), 1);
    });

    await t.test(
      'a deploy with one changed file sends only its layer, and loses no request',
      async () => {
        const before = await blobCount(one);
        await laptop.sh(`sed -i 's/{ visits: /{ release: 2, visits: /' shop/app/server.ts`);
        for (const customer of all) customer.start();
        const output = await skein(...DEPLOY);
        const placed = all.map(({ orders }) => orders.length);
        await until('each customer orders from the new release', WAIT_MS, () =>
          all.every(
            ({ orders, failures }, at) => orders.length + failures.length > (placed[at] ?? 0) + 5,
          ),
        );
        await Promise.all(all.map((customer) => customer.stop()));

        assert.equal(output.match(/sending layer/g)?.length, 1, output);
        assert.match(output, /: sent 1 of \d+ layers \([\d.]+K?i?B\)/);
        assert.equal(
          await blobCount(one),
          before + 2,
          'the manager stores one more layer and one more config',
        );
        assert.deepEqual(
          (await homes()).map(({ release }) => release),
          [2, 2, 2, 2],
        );
        assert.deepEqual(
          all.flatMap(({ failures }) => failures),
          [],
        );
        const stored = (await all[0]?.request<Order[]>('/orders')) ?? [];
        assert.deepEqual(
          stored.map(({ item }) => item).toSorted(),
          all.flatMap(({ orders }) => orders).toSorted(),
        );
        t.diagnostic(
          `orders during the update: ${all.map(({ name, orders }) => `${orders.length} by ${name}`).join(', ')}`,
        );
      },
    );

    await t.test('the images of both releases are kept for a rollback', async () => {
      assert.match(await skein('image', 'prune', '--all'), /Removed 0 images/);
      const lines = (await skein('image', 'ls', '--format=json', '--filter=name=shop/web'))
        .trim()
        .split('\n');
      const images = lines.map((line): ImageRow => JSON.parse(line));
      assert.deepEqual(
        images.map(({ usedBy }) => usedBy.includes('shop_web')),
        [true, true],
      );
      const { code, stderr } = await trySkein('image', 'rm', `shop/web@${images[1]?.digest}`);
      assert.equal(code, 1, stderr);
      assert.match(stderr, /shop_web/);
    });
  }

  if (RUNS_LONG)
    await t.test(
      '[REM6] [REM7] files of the laptop are sent, and a directory keeps its data',
      async () => {
        // As on Debian and Ubuntu.
        for (const host of hosts) await host.sh('mount -o remount,bind,noexec /run');
        await laptop.write('binds/compose.yaml', BINDS_STACK);
        await laptop.write('binds/tools/show', '#!/bin/sh\ncat /data/starts\n', '755');
        await laptop.sh('cd binds/tools; mkdir -p a/none; touch a/empty');
        for (const note of ['one', 'two']) {
          await laptop.write('binds/note', `${note}\n`);
          await skein('stack', 'deploy', '-c', 'binds/compose.yaml', '--timeout=5m', 'binds');
        }
        const script =
          'show; cd /usr/local/bin; find . | sort; wc -c <a/empty; touch b 2>&-; echo $?';
        const { stdout, stderr } = await trySkein('exec', 'binds_app', '--', 'sh', '-c', script);
        assert.equal(stdout, 'one\ntwo\n.\n./a\n./a/empty\n./a/none\n./show\n0\n1\n', stderr);
      },
    );

  await t.test('[SET20] the set-up has installed what encryption needs', () => {
    assert.match(added, /installing wireguard-tools/);
    assert.doesNotMatch(added, /warning: .*wireguard/);
  });
  await checkPrivacy(t, { laptop, one, two, skein });

  if (RUNS_LONG) {
    await t.test('skein up builds on its own engine, and sends nothing', async () => {
      await laptop.write('local/compose.yaml', LOCAL_STACK);
      await skein('up', '--context=default', '--detach', '--timeout=5m', 'local/compose.yaml');
      assert.match(await laptop.sh('docker ps --format "{{.Image}}"'), /^local-hello:build-\w+\n$/);
      assert.equal(
        await laptop.sh('docker exec "$(docker ps -q)" node -p process.env.WORD'),
        'built\n',
      );
      assert.equal(await laptop.sh('find -L local/.skein -path "*/images/*" -type f'), '');
    });
  }

  const needsBuildx = { skip: !existsSync(BUILDX_DIRECTORY) && 'needs docker-buildx' };
  await t.test(
    "[TOK24] [BAK74] a deployer's key deploys its stack with BuildKit, backs it up, and has no shell",
    needsBuildx,
    async () => {
      for (const host of [laptop, one])
        await host.sh('mkdir -p .docker; ln -s "$1" .docker/cli-plugins', BUILDX_DIRECTORY);
      await laptop.sh('ssh-keygen -q -t ed25519 -N "" -f ci');
      await laptop.write(
        '.ssh/config',
        `Host ci\nHostName ${one.address}\nUser admin\nIdentityFile ~/ci\n`,
      );
      await laptop.write('app/compose.yaml', CI_STACK);
      await laptop.write('app/word', 'first\n');
      const create = `token create ci --role=deployer --stack=app --ssh-key=ci.pub --hosts=app.test --socket=ssh://admin@${one.address}`;
      assert.match(await skein(...create.split(' ')), /Installed the key on/);
      const asCi = '--socket=ssh://ci';
      const deploy = ['stack', 'deploy', asCi, '-c', 'app/compose.yaml', '--timeout=5m', 'app'];
      const output = await skein(...deploy, '--verbose');
      assert.doesNotMatch(output, /cannot|token ci/);
      assert.match(output, /exporting to image[^]*https:\/\/app\.test/);
      await until('the line is collected', WAIT_MS, async () =>
        (await skein('logs', asCi, 'app_web')).includes('started'),
      );
      assert.match(await skein('run', asCi, '-T', 'app_web', '--', 'cat', '/word'), /^first$/m);

      await laptop.write('passphrase', 'for this test only\n');
      await skein(
        'backup',
        'target',
        'create',
        'vault',
        '/root/vault',
        '--passphrase-file=passphrase',
      );
      await skein('volume', 'update', '--backup-to=vault', 'app_data');
      await skein('backup', 'create', asCi, 'app');
      assert.match(await skein('backup', 'ls', '--format=json', 'app'), /"byDeployer":true/);
      await skein('volume', 'update', '--no-backup', 'app_data');

      await laptop.write('app/compose.yaml', `${CI_STACK}    privileged: true\n`);
      assert.match(
        (await trySkein(...deploy, '--dry-run')).stderr,
        /service app_lib: .*may not add.* privileged/,
      );
      assert.doesNotMatch(await laptop.sh('ssh ci id </dev/null'), /uid=/);
      await skein('token', 'rm', 'ci');
      assert.match((await trySkein('service', 'ls', asCi)).stderr, /token ci has been removed/);
      const events = await skein('events', '--since=1h');
      assert.match(events, /token create +ci .*by root@laptop \(SSH as admin\)/);
      assert.match(events, /service create +app_web .*by token ci/);
    },
  );

  await t.test("a pattern's key deploys a preview, and removes it with its data", async () => {
    await laptop.sh('ssh-keygen -q -t ed25519 -N "" -f pr');
    await laptop.write(
      '.ssh/config',
      `Host pr\nHostName ${one.address}\nUser root\nIdentityFile ~/pr\n`,
    );
    await laptop.write('preview/compose.yaml', PREVIEW_STACK);
    const create =
      'token create pr --role=deployer --stack=app-pr-* --ssh-key=pr.pub --hosts=*.preview.test';
    await skein(...create.split(' '));
    const withKey = (line: string) => skein(...line.split(' '), '--socket=ssh://pr');
    assert.match(
      await withKey('deploy -c preview/compose.yaml app-pr-1'),
      /^https:\/\/app-pr-1\.preview\.test$/m,
    );
    assert.match(await withKey('stack ls'), /^app-pr-1 +https:/m);
    await withKey('stack rm --volumes --yes app-pr-1');
    for (const kind of ['stack', 'volume', 'image'])
      assert.doesNotMatch(await skein(kind, 'ls'), /app-pr-1/);
  });

  if (RUNS_LONG)
    await t.test("BuildKit builds through Skein's Docker socket", needsBuildx, async () => {
      await one.write('image/Dockerfile', 'FROM scratch\nCOPY Dockerfile /\n');
      const build =
        'DOCKER_BUILDKIT=1 DOCKER_HOST=unix://$(ls /run/skein/*docker.sock) docker build -q image';
      assert.match(await one.sh(build), /^sha256:/);
    });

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
