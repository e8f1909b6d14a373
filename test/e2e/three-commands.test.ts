/**
 * A set-up, a deploy and `node add`, from a laptop to two hosts that have only sshd, systemd and Docker 28. Pebble stands
 * in for Let's Encrypt, and the public images are loaded beforehand, because there is no registry.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { VERSIONS } from '../support/https-client.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { pebbleMissing, startPebble } from '../support/pebble.ts';
import type { Order } from '../support/shop/customers.ts';
import { HttpsCustomer } from '../support/shop/https-customer.ts';
import { SHOP_DIRECTORY } from '../support/shop/shop.ts';
import type { SshHost } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { skeinCommand } from '../support/skein-command.ts';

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
    image: redis:8-alpine
    entrypoint: [sh, -c, 'cat /data/note >>/data/starts; exec sleep 900']
    stop_grace_period: 0s
    volumes: [./data:/data, ./note:/data/note, ./tools:/usr/local/bin:ro]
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
  await skein('node', 'add', `ssh://root@${two.address}`, ...SETUP);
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
});
