/**
 * Backups of the shop's Postgres under pgbench, to a local S3 server: restored in place, read by plain
 * restic, drilled, and restored on a new host after all hosts are destroyed.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { BACKUP_PROGRAMS } from '../support/backup-programs.ts';
import { type Host, type Hosts, WAIT_MS } from '../support/hosts.ts';
import { Lab } from '../support/lab.ts';
import { endProcess, missingCommands, tryRun } from '../support/run.ts';
import { type Order, request } from '../support/shop/customers.ts';
import { DRILL_CHECK, testDrills } from '../support/shop/drills.ts';
import { eventually, Shop, SHOP_DIRECTORY, whyNoShop } from '../support/shop/shop.ts';
import { importSkeinImage } from '../support/skein-image.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const VOLUME = 'shop_pgdata';
const S3_PORT = 9000;
const CREDENTIALS = ['AWS_ACCESS_KEY_ID=test', 'AWS_SECRET_ACCESS_KEY=test-secret'];

const SETTINGS = `
  pgdata:
    x-skein:
      max_pause: 2m
      backup:
        to: vault
        before: [psql, -U, shop, -c, checkpoint]
        after_restore: [psql, -U, shop, -c, 'create table restored ()']
        drill: { check: ${JSON.stringify(DRILL_CHECK)} }
`;

const BALANCES = `select count(*), sum(delta) = (select sum(abalance) from pgbench_accounts)
  and sum(delta) = (select sum(tbalance) from pgbench_tellers)
  and sum(delta) = (select sum(bbalance) from pgbench_branches) from pgbench_history`;

/** The files that outlive the hosts: the bucket, the passphrase and the credentials. */
class Vault {
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-vault-'));
  readonly flags = ['passphrase', 'credentials'].map(
    (name) => `--${name}-file=${join(this.directory, name)}`,
  );

  constructor(undo: Undo) {
    undo.add('remove the vault', () => rmSync(this.directory, { recursive: true }));
    mkdirSync(join(this.directory, 's3', 'bucket'), { recursive: true });
    writeFileSync(join(this.directory, 'passphrase'), 'for this test only\n');
    writeFileSync(join(this.directory, 'credentials'), `${CREDENTIALS.join('\n')}\n`);
  }

  /** Serves the bucket in the network of the hosts. Resolves with the target's location. */
  async serve({ namespace }: Host, undo: Undo): Promise<string> {
    const address = `${namespace.address}:${S3_PORT}`;
    const [program, ...args] = [
      ...namespace.prefix,
      join(BACKUP_PROGRAMS, 'rclone'),
      ...'serve s3 --config=/dev/null --auth-key=test,test-secret'.split(' '),
      `--addr=${address}`,
      join(this.directory, 's3'),
    ];
    const { pid = assert.fail('rclone does not start') } = spawn(program, args, {
      stdio: 'ignore',
    });
    undo.add('stop rclone', () => endProcess(pid, 10_000));
    await until('the S3 server answers', WAIT_MS, () => fetch(`http://${address}/`));
    return `s3:http://${address}/bucket/skein`;
  }
}

async function inDatabase(shop: Shop, ...command: readonly string[]): Promise<string> {
  const { host, containerId } = await eventually('Postgres runs', () => shop.database());
  return host.engine.docker('exec', containerId, ...command);
}

const query = (shop: Shop, sql: string): Promise<string> =>
  inDatabase(shop, 'psql', '-U', 'shop', '-Atc', sql);

/** Resolves with the number of pgbench's transactions. */
async function consistentTransactions(shop: Shop): Promise<number> {
  const [count, agrees] = (await query(shop, BALANCES)).split('|');
  assert.equal(agrees, 't', 'the balances equal the sum of the history');
  return Number(count);
}

async function openShop(shop: Shop): Promise<void> {
  const { hosts } = shop;
  const directory = join(hosts.directory, 'shop');
  cpSync(SHOP_DIRECTORY, directory, { recursive: true });
  const file = join(directory, 'compose.yaml');
  writeFileSync(
    file,
    readFileSync(file, 'utf8').replace('\n  pgdata:\n', () => SETTINGS),
  );
  // The leader and the volume's node are different hosts.
  await hosts.skein('node', 'update', '--availability=pause', hosts.manager.name);
  await shop.open(directory);
  await inDatabase(shop, 'pgbench', '-U', 'shop', '--initialize', '--quiet', 'shop');
}

/** What a backup must have: all that was acknowledged before it began. */
type Backup = { id: string; transactions: number; orders: readonly Order[] };

async function backUpUnderLoad(shop: Shop): Promise<Backup> {
  const { host, containerId } = await shop.database();
  const load = 'pgbench -U shop --no-vacuum --client=2 --rate=100 --time=3600 shop'.split(' ');
  await host.engine.docker('exec', '--detach', containerId, ...load);
  const transactions = await eventually('pgbench has written', async () => {
    const count = await consistentTransactions(shop);
    return count > 100 && count;
  });
  const orders = [...shop.customers.acknowledged];
  const id = (await shop.hosts.skein('backup', 'create', '-q', VOLUME)).trim();
  assert.equal((await shop.database()).containerId, containerId, 'Postgres was not restarted');
  return { id, transactions, orders };
}

async function assertRestored(shop: Shop, { transactions, orders }: Backup): Promise<void> {
  assert.ok((await consistentTransactions(shop)) >= transactions);
  const tables = "select to_regclass('restored'), to_regclass('later')";
  assert.equal(await query(shop, tables), 'restored|', 'after_restore ran on the old data');
  const stored = await eventually('the shop lists its orders', () =>
    request<Order[]>(shop.hosts.manager, '/orders'),
  );
  const items = new Map(stored.map(({ id, item }) => [id, item]));
  assert.ok(orders.length > 0);
  assert.deepEqual(
    orders.filter(({ id, item }) => items.get(id) !== item),
    [],
  );
}

async function readWithRestic(hosts: Hosts, { id }: Backup): Promise<void> {
  const key = await hosts.skein('backup', 'key', VOLUME);
  const script = `${key}"$0" --no-cache dump ${id} /_data/18/docker/PG_VERSION`;
  const restic = join(BACKUP_PROGRAMS, 'restic');
  const command = [...hosts.manager.namespace.prefix, 'sh', '-c', script, restic];
  const { stdout, stderr } = await tryRun('env', ...CREDENTIALS, ...command);
  assert.match(stdout, /^\d+\n$/, stderr);
}

/** Destroys its hosts when it ends. */
async function firstCluster(t: TestContext, vault: Vault): Promise<Backup> {
  using undo = new Undo();
  await using shop = await Shop.prepare({ undo, names: ['h1', 'h2'] });
  const { hosts } = shop;
  const location = await vault.serve(hosts.manager, undo);
  await hosts.skein('backup', 'target', 'create', 'vault', location, ...vault.flags);
  await openShop(shop);
  const backup = await backUpUnderLoad(shop);

  await t.test('[BAK6] a backup under load restores with consistent balances', async () => {
    await query(shop, 'create table later ()');
    assert.equal(await hosts.skein('backup', 'ls', '-q', VOLUME), `${backup.id}\n`);
    assert.match(await hosts.skein('volume', 'ls', '--format={{.Backup}}'), / ago\n$/);
    await hosts.skein('backup', 'restore', '--yes', VOLUME);
    await assertRestored(shop, backup);
  });
  await shop.customers.stop();

  await t.test('[BAK11] plain restic reads the data', () => readWithRestic(hosts, backup));

  await t.test('a restore under a new name goes to the given node', async () => {
    const { name, engine } = hosts.manager;
    await hosts.skein('node', 'update', '--availability=active', name);
    await hosts.skein(
      'backup',
      'restore',
      VOLUME,
      `--id=${backup.id}`,
      '--as=copy',
      `--to=${name}`,
    );
    const data = await engine.docker('volume', 'inspect', '--format={{.Mountpoint}}', 'copy');
    assert.ok(existsSync(join(data, '18/docker/PG_VERSION')));
    const run = ['run', '-v', 'copy:/var/lib/postgresql', '--entrypoint=touch', 'shop_db'];
    await hosts.skein(...run, '--', '/var/lib/postgresql/from-run');
    assert.ok(existsSync(join(data, 'from-run')));
    // It would be lost with the hosts, and has no backup.
    await hosts.skein('volume', 'rm', '--yes', 'copy');
  });

  // The new host has busybox too, but only the store has it under this name.
  const image = (await hosts.skein('image', 'push', '--name=tool', 'busybox')).trim();
  const tool = 'service create -q --name=tool --update-monitor=1s --stop-signal=SIGKILL';
  await hosts.skein(...tool.split(' '), image, 'sleep', '9999');
  await query(shop, 'drop table restored');
  await testDrills(t, shop, join(vault.directory, 's3'));
  await hosts.skein('backup', 'create', VOLUME);
  return backup;
}

async function restoreEverything(vault: Vault, backup: Backup): Promise<void> {
  using undo = new Undo();
  let location = '';
  const prepare = async (hosts: Hosts): Promise<void> => {
    location = await vault.serve(hosts.manager, undo);
    const to = `--state-dir=${hosts.stateDir(hosts.manager)}`;
    await hosts.skein('cluster', 'restore', `--from=${location}`, to, ...vault.flags);
  };
  await using shop = await Shop.prepare({ undo, names: ['n1'], prepare });
  // The S3 server has another address in this network.
  await shop.hosts.skein('backup', 'target', 'create', 'vault', location, ...vault.flags);
  await shop.hosts.skein('backup', 'restore', '--lost', '--yes');
  // As in the manual. Otherwise the tasks of the old nodes are held for five minutes.
  await shop.hosts.skein('node', 'rm', 'h1', 'h2');
  await shop.hosts.skein('backup', 'resume', '--yes');
  await assertRestored(shop, backup);
  const order = { form: 'item=after-the-fire' };
  await eventually('the shop takes an order', () => request(shop.hosts.manager, '/orders', order));
  await eventually('the stored image runs', async () =>
    (await shop.hosts.containers()).some((line) => line.includes(' /tool.1.')),
  );
}

const missing = [
  ...missingCommands('restic', 'rsync'),
  ...(existsSync(BACKUP_PROGRAMS) ? [] : ['rclone']),
];
const skip = whyNoShop() ?? (missing.length > 0 && `needs ${missing.join(', ')}`);

test("backups of the shop's database", { skip }, async (t) => {
  using undo = new Undo();
  const vault = new Vault(undo);
  const backup = await firstCluster(t, vault);
  await t.test('[BAK14] after all hosts are destroyed, the shop runs again from the target', () =>
    restoreEverything(vault, backup),
  );
});

test('a Docker Engine is backed up to a directory through its companion', { skip }, async () => {
  using lab = new Lab();
  const [{ engine }] = await Promise.all([lab.startEngine('engine'), lab.startManager()]);
  const skein = async (...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await lab.skein(...words);
    assert.equal(code, 0, `skein ${words.join(' ')}: ${stderr}`);
    return stdout;
  };
  const { worker: token } = (await lab.swarm.cluster()).rootCa.joinTokens;
  await engine.docker('swarm', 'join', `--token=${token}`, lab.address);
  const passphrase = join(lab.folder('files'), 'passphrase');
  writeFileSync(passphrase, 'for this test only\n');
  const service =
    'service create -q --name=db --resolve-image=never --update-monitor=1s --stop-signal=SIGKILL';
  await Promise.all([
    skein(...service.split(' '), '--mount=source=data,target=/data', 'busybox', 'sleep', '9999'),
    skein(
      'backup',
      'target',
      'create',
      'vault',
      lab.folder('vault'),
      `--passphrase-file=${passphrase}`,
    ),
    importSkeinImage(engine, 'local/skein:1'),
  ]);
  const refused = await lab.skein('backup', 'create', 'data');
  assert.match(refused.stderr, /cannot back up volume data .*"skein node equip /);
  await skein(
    'node',
    'equip',
    '--all',
    '--image=local/skein:1',
    `--engine-socket=${engine.socketPath}`,
  );
  const file = join(lab.folder('engine'), 'data/volumes/data/_data/orders');
  writeFileSync(file, 'kept');
  await skein('backup', 'create', 'data');
  writeFileSync(file, 'spoiled');
  await skein('backup', 'restore', '--yes', 'data');
  assert.equal(await skein('exec', 'db', '--', 'cat', '/data/orders'), 'kept');
  assert.match(await skein('backup', 'check', 'data'), /^No errors/);
});
