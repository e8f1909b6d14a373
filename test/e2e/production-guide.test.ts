/**
 * Runs docs/guides/production.md for a reader who starts there, with three empty servers, and then loses one server and
 * all of them. The servers are far from the laptop and from each other. guides.test.ts comes from the earlier guides.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bootGuideLab } from '../support/guides/lab.ts';
import { stepsIn } from '../support/guides/pages.ts';
import { CLUSTER_FILE, COMPOSE_FILE, STEPS } from '../support/guides/production.ts';
import { Reader } from '../support/guides/reader.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import { DISTANT, whyNoLatency } from '../support/latency.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const COMMANDS = stepsIn(STEPS).flatMap(({ kind, text }) => (kind === 'sh' ? text : []));
const IMPORT = 'skein env import ~/shop-keys/shop.env';
const APPLY = 'skein cluster apply';
const RESTORE = `${APPLY} --restore vault`;
const PASSPHRASE = `the backups' "long" $passphrase`;
const WRONG_PASSPHRASE = 'the passphrase of other backups';
const WAIT_MS = 180_000;

/** It lists the orders, and writes to an anonymous volume. Nobody uploads anything. */
const APPLICATION = {
  Dockerfile: `FROM postgres:18-alpine
COPY start orders /www/cgi-bin/
VOLUME /state
CMD ["sh", "/www/cgi-bin/start"]
`,
  start: `export PGPASSWORD=$(cat /run/secrets/db_password)
chmod +x /www/cgi-bin/orders
echo ok >/state/started
trap exit INT TERM; busybox httpd -f -p 8000 -h /www & wait
`,
  orders: String.raw`#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n'
psql -h db -U shop -Atc 'table orders' 2>&1
`,
};

const commandsIn = (output: string): readonly string[] =>
  output.match(/(?<=^ {4})skein .*/gm) ?? [];

const edit = (reader: Reader, from: string, to: string): Promise<string> =>
  reader.type(`sed -i 's/${from}/${to}/' cluster.yaml`);

const replaceAddress = (reader: Reader, from: number, to: number): Promise<string> =>
  edit(reader, `@203.0.113.${from}:`, `@203.0.113.${to}:`);

const serverOf = ({ lab }: Reader, number: number) => lab.servers[number - 1] ?? assert.fail();

/** The DNS records lead to exactly these servers, apart from `held` ones, and each serves the order. */
async function assertServes(
  reader: Reader,
  numbers: readonly number[],
  held: readonly number[] = [],
): Promise<void> {
  const addresses = numbers.map((number) => serverOf(reader, number).address);
  await until('the DNS records name the servers', WAIT_MS, () => {
    const records = [...reader.lab.cloudflare.records.values()].filter(({ type }) => type === 'A');
    const found = new Set(records.map(({ content }) => content));
    for (const number of held) found.delete(serverOf(reader, number).address);
    assert.deepEqual(found, new Set(addresses));
    return true;
  });
  for (const address of addresses) {
    await reader.type(
      `curl -sS --resolve shop.example.com:443:${address} https://shop.example.com/cgi-bin/orders`,
      { prints: /^tea\n$/, waits: true },
    );
  }
}

const assertCleanDoctor = (reader: Reader): Promise<string> =>
  reader.type('skein doctor --production', {
    prints: /^(?![^]*\n +(?:data-loss|outage|risk) )/,
    waits: true,
  });

async function followGuide(reader: Reader): Promise<void> {
  const [create = '', deploy = '', ...checks] = COMMANDS;
  // The user guest may not use sudo.
  await edit(reader, 'root@203.0.113.3:', 'guest@203.0.113.3:');
  await reader.type(create, { code: 1, prints: /sudo/ });
  for (const server of reader.lab.servers) await server.sh('test ! -e /var/lib/skein');
  await edit(reader, 'guest@', 'root@');

  await reader.type(create);
  await reader.type(deploy, { code: 1, prints: /skein env import/ });
  assert.ok(STEPS.includes(`\`${IMPORT}\``));
  await reader.type(`${IMPORT}; rm ~/shop-keys/shop.env`);
  await reader.type(deploy);
  await reader.type(`skein exec db -- psql -U shop -c "create table orders as select 'tea'"`);
  for (const line of checks.slice(0, -1)) await reader.type(line);
  assert.match(await assertCleanDoctor(reader), /automatic failover.* Volume shop_web:\/state /);
  const problems = await reader.lab.laptop.try('./skein', 'problems');
  assert.doesNotMatch(problems.stdout, /backup-|copy-|failover-/);
  assert.doesNotMatch(await reader.type(create), /^(?:add|change) /m);
  await reader.type('skein cert root > ~/root.pem');
  await assertServes(reader, [1, 2, 3]);
}

/** Returns the number of the database's server. A shorter interval saves five minutes of waiting. */
async function untilOrderIsCopied(reader: Reader): Promise<number> {
  const sinceMs = Date.now();
  await reader.type("sed -i 's/count: 1/&, every: 30s/' compose.yaml; skein deploy");
  return until('there is a new copy', WAIT_MS, async () => {
    const passedMs = Date.now() - sinceMs;
    const table = await reader.lab.skein('volume', 'ls');
    const [, home, age] =
      /^shop_pgdata +server(\d).* shop_db +(\d+) seconds ago/m.exec(table) ?? assert.fail(table);
    return Number(age) * 1000 < passedMs && Number(home);
  });
}

/** Returns the numbers of the servers that the cluster then has. */
async function replaceDatabaseServer(reader: Reader): Promise<readonly number[]> {
  const [dead] = await Promise.all([untilOrderIsCopied(reader), reader.lab.addServers(1)]);
  serverOf(reader, dead).kill();
  await reader.type('skein volume ls', { prints: /shop_pgdata.*node-down/, waits: true });
  await replaceAddress(reader, dead, 4);
  const prints = /skein volume failover[^]*skein node retire[^]*apply again/;
  for (const line of commandsIn(await reader.type(APPLY, { code: 1, prints })))
    await reader.type(line);
  await reader.type(APPLY);
  const numbers = [1, 2, 3, 4].filter((number) => number !== dead);
  await assertServes(reader, numbers);
  return numbers;
}

/** Restores a copy on an eighth server, while a manager of the original answers. */
async function testRestore(reader: Reader): Promise<void> {
  await reader.type(
    "sed '/@203.0.113.6:/d; /@203.0.113.7:/d; s/@203.0.113.5:/@203.0.113.8:/' cluster.yaml > same.yaml",
  );
  await reader.type("sed 's/^name: prod/name: copy/' same.yaml > copy.yaml");
  await reader.type(`${RESTORE} copy.yaml`, { code: 1, prints: /restore --lost --context copy/ });
  await reader.type(`${APPLY} same.yaml`, { code: 1, prints: /"prod" belongs to another cluster/ });
  await reader.type('skein node ls --context copy');
  await reader.type('skein context ls', { prints: /^copy +ssh:[^,\s]+$/m });
}

async function rebuild(reader: Reader, old: readonly number[]): Promise<void> {
  const [last = assert.fail(), ...others] = old.map((number) => serverOf(reader, number));
  for (const server of others) server.kill();
  await reader.lab.addServers(4);
  for (const [at, number] of old.entries()) await replaceAddress(reader, number, 5 + at);
  await reader.type(RESTORE, { code: 1, prints: /still answers/ });
  await testRestore(reader);
  serverOf(reader, 8).kill();
  last.kill();
  await reader.saveKeys({ 'passphrase.txt': WRONG_PASSPHRASE });
  await reader.type(RESTORE, { code: 1, prints: /cannot restore[^]*passphrase/ });
  await reader.saveKeys({ 'passphrase.txt': PASSPHRASE });

  const records = structuredClone(reader.lab.cloudflare.records);
  // The backup is older than server4, so the restored cluster does not know that DNS record.
  const prints = /restore --lost[^]*skein backup resume[^]*skein dns resume[^]*skein dns adopt/;
  const commands = commandsIn(await reader.type(RESTORE, { code: 1, prints }));
  assert.deepEqual(reader.lab.cloudflare.records, records);
  for (const line of commands.slice(0, 4)) await reader.type(line);
  // Nodes that fell silent together keep their records for a while (DNS2).
  await assertServes(reader, [5, 6, 7], old);
  for (const line of commands.slice(4)) await reader.type(line);
  await assertServes(reader, [5, 6, 7]);
  await reader.type(APPLY);
  await reader.type('skein backup create shop');
  // The checkout has no .env, and the restored database accepts only its old password.
  await reader.type('skein env export', { prints: /^DB_PASSWORD=example$/m });
  await reader.type('skein deploy', { prints: /^(?![^]*secret)[^]*1 from the cluster/ });
  await assertServes(reader, [5, 6, 7]);
}

test('the production guide has one deploy and at most four other commands', () => {
  assert.equal(COMMANDS.filter((line) => line.includes('stack deploy')).length, 1);
  assert.ok(COMMANDS.length <= 5, COMMANDS.join('\n'));
  assert.equal(COMMANDS.at(-1), 'skein doctor --production');
});

test(
  "[CFL10] [CFL12] the production guide ends with a clean doctor, and its file replaces the database's server and then all three",
  { skip: whyNoLaptop() ?? whyNoLatency() ?? false, timeout: 2_400_000 },
  async (t) => {
    using undo = new Undo();
    const lab = await bootGuideLab(undo, 3, DISTANT);
    const outputs: string[] = [];
    const reader = new Reader(lab, (text) => {
      outputs.push(text);
      t.diagnostic(text);
    });
    reader.enterProject('shop');
    const files = {
      ...APPLICATION,
      'cluster.yaml': lab.adapt(CLUSTER_FILE),
      'compose.yaml': lab.adapt(COMPOSE_FILE),
    };
    for (const [name, text] of Object.entries(files)) await reader.write(name, text);
    await reader.saveKeys({
      'shop.env': 'DB_PASSWORD=example\n',
      'passphrase.txt': `${PASSPHRASE}\n`,
      ...lab.accounts,
    });

    try {
      await followGuide(reader);
      await rebuild(reader, await replaceDatabaseServer(reader));
    } catch (cause) {
      throw new Error(await lab.describe(), { cause });
    }
    for (const server of lab.servers.slice(4, 7)) {
      assert.doesNotMatch(await server.sh('ls /run'), /skein-restore/);
      outputs.push(await server.sh('journalctl -ocat'));
    }
    for (const secret of [PASSPHRASE, WRONG_PASSPHRASE].flatMap((text) => [text, btoa(text)]))
      assert.ok(!outputs.some((text) => text.includes(secret)), secret);
  },
);
