/** The commands, against managers in their own processes and Knot DNS. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import { freePort } from '../support/cluster.ts';
import { resolved, ZONE } from '../support/dns.ts';
import { filesContaining } from '../support/files-containing.ts';
import { knotMissing, startKnot } from '../support/knot.ts';
import { RUNS_LONG } from '../support/long.ts';
import { type ManagerProcess, Managers } from '../support/managers.ts';
import { Undo } from '../support/undo.ts';
import { FakeTerminal } from '../../src/main/cli/testing/control-socket.ts';
import { COMMANDS } from '../../src/main/commands/index.ts';

const HOST = `shop.${ZONE}`;
const [OLD, COPY] = ['198.51.100.1', '203.0.113.1'];
const STACK = `
services:
  web:
    image: web
    deploy: { replicas: 0 }
    x-skein: { routes: [{ host: ${HOST}, port: 80, tls: "off", dns: managed }] }`;

test('managed records', { skip: knotMissing() }, async (t) => {
  using undo = new Undo();
  await using running = new AsyncDisposableStack();
  const managers = new Managers(undo);
  const config = await Config.load(join(import.meta.dirname, '../..'));
  let printed = '';
  async function skein(
    at: ManagerProcess,
    id: keyof typeof COMMANDS,
    ...words: string[]
  ): Promise<string> {
    const Command = await COMMANDS[id]();
    const terminal = new FakeTerminal();
    await Object.assign(new Command([`--socket=${at.socketPath}`, ...words], config), {
      terminal,
    }).run();
    printed += terminal.stderr + terminal.stdout;
    return terminal.stderr + terminal.stdout;
  }
  const addresses = new Map<ManagerProcess, string>();
  async function start(prepared: ManagerProcess, address: string): Promise<ManagerProcess> {
    const listen = ['http', 'https'].map(
      async (scheme) => `--listen-${scheme}=127.0.0.1:${await freePort()}`,
    );
    const manager = managers.again(prepared, '--log-level=debug', ...(await Promise.all(listen)));
    manager.daemon.start();
    await managers.until(`${manager.name} has its address`, () =>
      skein(
        manager,
        'node:update',
        `--public-addr=${address}`,
        '--availability=active',
        manager.name,
      ),
    );
    addresses.set(manager, address);
    return manager;
  }
  for (const last of RUNS_LONG ? [1, 2, 3] : [1, 2])
    await start(await managers.prepare(), `192.0.2.${last}`);
  const leader = await managers.leader();
  // With two managers, both names are the follower.
  const [a = assert.fail(), b = a] = managers.all.filter((each) => each !== leader);
  const file = (name: string): string => join(a.place.directory, name);
  const zone = { zone: ZONE, records: [`shop A ${OLD}`] };
  const knot = await startKnot({
    ...zone,
    directory: file('knot'),
    address: '127.0.0.1',
    port: await freePort(),
  });
  running.defer(knot.stop);
  async function pointsTo(...nodes: ManagerProcess[]): Promise<true> {
    assert.deepEqual(
      new Set(await resolved(knot, HOST)),
      new Set(nodes.map((each) => addresses.get(each))),
    );
    return true;
  }

  await t.test(
    '[DNS3] [DNS11] a deploy reports existing records, until they are adopted',
    async () => {
      const flags = [
        `--zone=${ZONE}`,
        `--key-name=${knot.keyName}`,
        `--key-file=${knot.keyFile}`,
        '--ttl=2s',
      ];
      await assert.rejects(skein(a, 'dns:provider:create', 'rfc2136', ...flags), /needs --server/);
      await skein(a, 'dns:provider:create', 'rfc2136', ...flags, `--server=${knot.server}`);
      writeFileSync(file('compose.yaml'), STACK);
      const output = await skein(
        a,
        'stack:deploy',
        '--resolve-image=never',
        '-c',
        file('compose.yaml'),
        'shop',
      );
      assert.match(
        output,
        /Warning: cannot update the DNS records of shop\.example\.com: .*skein dns adopt/,
      );
      assert.match((await a.skein(['problems', '--format=json'])).stdout, /dns-records/);
      assert.match(await skein(a, 'dns:adopt', HOST), /which had 198\.51\.100\.1/);
      await managers.until('all nodes are listed', () => pointsTo(leader, a, b));
    },
  );

  await t.test('[DNS8] a drain ends when the address is out', async () => {
    await skein(a, 'node:drain', b.name);
    await pointsTo(...managers.all.filter((each) => each !== b));
    await skein(a, 'node:update', '--availability=active', b.name);
    await managers.until('the node is back', () => pointsTo(leader, a, b));
  });

  const checkKey = () =>
    t.test('[DNS12] the key is in no output, log or state file', async () => {
      const secret = readFileSync(knot.keyFile, 'utf8').trim();
      assert.match(await skein(a, 'dns:provider:ls', '--format=json'), /"keyName":"skein-key"/);
      assert.deepEqual((await a.control.ListSecrets({})).secrets, []);
      assert.ok(!printed.includes(secret));
      for (const { name, stateDir } of managers.all) {
        assert.ok(!readFileSync(file(`${name}.log`), 'utf8').includes(secret));
        assert.deepEqual(filesContaining(stateDir, secret), []);
      }
    });

  if (!RUNS_LONG) return await checkKey();

  const updates = (): number => knot.log().match(/DDNS, finished, serial/g)?.length ?? 0;
  await t.test(
    "[DNS2] the next leader removes the dead leader's address, and no other",
    async () => {
      const [before, startMs] = [updates(), performance.now()];
      await leader.daemon.kill();
      await managers.until('the address is out', () => pointsTo(a, b));
      t.diagnostic(`removed after ${Math.round(performance.now() - startMs)} ms`);
      await managers.until('the server has logged the update', async () => updates() > before);
      assert.equal(updates(), before + 1);
    },
  );

  await skein(a, 'cluster:backup', '--unencrypted', file('backup'));
  const restored = await managers.alone('copy', async (stateDir) => {
    assert.match(
      (await a.skein(['cluster', 'restore', file('backup'), `--state-dir=${stateDir}`])).stdout,
      /dns resume/,
    );
  });
  const copy = await start(restored, COPY);

  await t.test(
    '[DNS7] [DNS8] [DNS11] a restored copy waits, and the original yields once it is resumed',
    async () => {
      assert.match(
        await skein(copy, 'node:rm', '--force', a.name),
        /still points to the node: .*restored/,
      );
      assert.match((await copy.skein(['problems', '--format=json'])).stdout, /dns-provider/);
      await pointsTo(a, b);
      await skein(copy, 'dns:resume');
      await managers.until('the copy is listed', async () =>
        (await resolved(knot, HOST)).includes(COPY),
      );
      await skein(copy, 'node:rm', '--force', b.name);
      await managers.until('only the copy is listed', () => pointsTo(copy));
      assert.match(await skein(copy, 'node:drain', 'copy'), /Warning: .* still points to the node/);
      await skein(a, 'node:update', '--availability=drain', b.name);
      await managers.until('the original notices', async () =>
        /conflict/.test(await skein(a, 'dns:ls')),
      );
      await pointsTo(copy);
    },
  );

  await checkKey();

  await t.test('[DNS8] a drain fails if the provider does', async () => {
    await knot.stop();
    await skein(copy, 'node:update', '--availability=active', 'copy');
    await managers.until('the update fails', async () =>
      /failing/.test(await skein(copy, 'dns:ls')),
    );
    await assert.rejects(skein(copy, 'node:drain', 'copy'), /still points to the node/);
    await skein(copy, 'stack:rm', 'shop');
    await assert.rejects(skein(copy, 'dns:rm', HOST), /cannot reach 127\.0\.0\.1/);
    await skein(copy, 'dns:rm', '--keep-records', HOST);
    await skein(copy, 'dns:provider:rm', ZONE);
    assert.equal(await skein(copy, 'dns:ls', '-q'), '');
  });
});
