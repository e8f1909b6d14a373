/**
 * `examples/shop` on three hosts with Docker 28, while customers place orders and one thing after another
 * fails. After each step `Shop.step` checks that no acknowledged order is lost and that `service ps`
 * explained every outage; the steps assert what is specific to them. `ProblemLog` checks that each fault appears in
 * `skein problems` and disappears again.
 */
import assert from 'node:assert/strict';
import { appendFileSync, cpSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { whyNoClientImages } from '../support/client-images.ts';
import type { Host } from '../support/hosts.ts';
import { missingCommands } from '../support/run.ts';
import { assertNodeAlert } from '../support/shop/alerts.ts';
import { serveThroughTraefik } from '../support/shop/docker-clients.ts';
import { findLinesOfRemoved, queryInTerminal } from '../support/shop/operator.ts';
import { ProblemLog } from '../support/shop/problems.ts';
import { eventually, Shop, SHOP_DIRECTORY, shopFiles, whyNoShop } from '../support/shop/shop.ts';
import { isServing } from '../support/shop/status.ts';
import { Undo } from '../support/undo.ts';

/** Longer than the manager waits for the heartbeats of a node that gave no notice. */
const WORKER_RESTART_MS = 20_000;
const MANAGER_PARTITION_MS = 40_000;

const engineDown = ({ name }: Host): RegExp =>
  new RegExp(`^node-down ${name}: Docker Engine is down`, 'm');
const silent = ({ name }: Host): RegExp => new RegExp(`^node-down ${name}: heartbeat failure`, 'm');
const databaseWaits = ({ name }: Host): RegExp =>
  new RegExp(`^unplaced shop_db: .*volume shop_pgdata.*\\[due to ${name}\\]$`, 'm');

type NodeRow = { readonly hostname: string; readonly status: string; readonly message: string };

async function nodeRow({ hosts }: Shop, { name }: Host): Promise<NodeRow> {
  const rows = await hosts.list<NodeRow>('node', 'ls');
  return rows.find(({ hostname }) => hostname === name) ?? assert.fail(`${name} is not listed`);
}

/** Postgres runs on this host, and no other host has created its volume. */
async function assertDatabaseOn(shop: Shop, home: Host): Promise<void> {
  await eventually('Postgres runs', () => shop.database());
  assert.equal((await shop.database()).host.name, home.name);
  for (const host of shop.hosts.all) {
    const volumes = (await host.engine.docker('volume', 'ls', '--quiet')).split('\n');
    assert.equal(volumes.includes('shop_pgdata'), host === home, `the volume on ${host.name}`);
  }
}

function databaseReplaced(shop: Shop, containerId: string): Promise<boolean> {
  return eventually('a new Postgres container runs', async () => {
    return (await shop.database()).containerId !== containerId;
  });
}

async function assertNoOrderFails({ customers }: Shop, action: () => Promise<void>): Promise<void> {
  assert.deepEqual(await customers.failuresDuring(action), []);
}

async function updateWeb(shop: Shop): Promise<void> {
  const proxies = async (): Promise<string[]> =>
    (await shop.hosts.containers()).filter((line) => line.includes('shop_proxy'));
  const before = await proxies();
  await shop.hosts.skein('service', 'update', '--force', '--timeout=5m', 'shop_web');
  assert.deepEqual(await proxies(), before, 'nginx has not resolved the name again');
  const nodes = (await shop.tasks('shop_web')).filter(isServing).map(({ node }) => node);
  assert.ok(nodes.includes(shop.hosts.manager.name), 'the manager runs a replica too');
}

async function killPostgres(shop: Shop): Promise<void> {
  const { host, containerId } = await shop.database();
  await host.engine.docker('kill', containerId);
  await databaseReplaced(shop, containerId);
  await assertDatabaseOn(shop, host);
  const killed = (await shop.tasks('shop_db')).find((task) => task.containerId === containerId);
  assert.match(killed?.error ?? '', /137/);
}

async function restartNode({ hosts }: Shop, host: Host, downMs: number): Promise<void> {
  await hosts.stopNode(host);
  await sleep(downMs);
  await hosts.startNode(host);
}

async function restartDockerd(shop: Shop): Promise<void> {
  const { host, containerId } = await shop.database();
  await host.engine.restart();
  await databaseReplaced(shop, containerId);
  await assertDatabaseOn(shop, host);
}

async function stopDockerd(shop: Shop, host: Host): Promise<void> {
  const others = shop.hosts.all.filter((other) => other !== host);
  assert.notDeepEqual(await shop.hosts.containers([host]), [], 'the host has tasks to replace');
  await host.engine.stop();
  await eventually('node ls names the engine', async () =>
    /engine|docker/i.test((await nodeRow(shop, host)).message),
  );
  for (const other of others) assert.equal((await nodeRow(shop, other)).status, 'ready');
  // All replicas run on the other two hosts while dockerd is still down.
  await shop.healthy(others);
  await host.engine.restart();
  await eventually('the node is ready again', async () => {
    const { status, message } = await nodeRow(shop, host);
    return status === 'ready' && !/engine|docker/i.test(message);
  });
}

async function rebalanceWeb(shop: Shop, emptyHost: Host): Promise<void> {
  await shop.hosts.skein('rebalance', 'shop_web');
  const nodes = (await shop.tasks('shop_web')).filter(isServing).map(({ node }) => node);
  assert.ok(nodes.includes(emptyHost.name), `the replicas run on ${nodes.join(', ')}`);
}

async function isolateDatabase(shop: Shop, problems: ProblemLog): Promise<void> {
  const { host } = await shop.database();
  const reconnect = shop.hosts.isolate(host);
  const waits = new RegExp(`volume shop_pgdata.* node ${host.name}`);
  await eventually('service ps names the volume and its node', async () =>
    (await shop.tasks('shop_db')).some(({ error }) => waits.test(error)),
  );
  await eventually('the other services have left the node', async () => {
    const web = (await shop.tasks('shop_web')).filter(isServing);
    const redis = (await shop.tasks('shop_redis')).filter(isServing);
    return web.length === 3 && redis.length === 1;
  });
  assert.deepEqual((await shop.tasks('shop_db')).filter(isServing), []);
  await problems.shows(databaseWaits(host));
  reconnect();
  await assertDatabaseOn(shop, host);
}

async function isolateManager(shop: Shop): Promise<void> {
  const { hosts, customers } = shop;
  const reconnect = hosts.isolate(hosts.manager);
  await sleep(MANAGER_PARTITION_MS / 2);
  const before = customers.acknowledged.length;
  await sleep(MANAGER_PARTITION_MS / 2);
  const acknowledged = customers.acknowledged.length - before;
  reconnect();
  assert.ok(acknowledged > 0, 'the workers take orders without their manager');
}

async function deployBrokenRelease(shop: Shop): Promise<void> {
  const { hosts } = shop;
  const release = join(hosts.directory, 'broken-release');
  cpSync(SHOP_DIRECTORY, release, { recursive: true });
  appendFileSync(join(release, 'app/server.ts'), "throw new Error('broken release');\n");
  const deploy = ['stack', 'deploy', '--prune', '--timeout=5m', 'shop'];
  const { code, stdout, stderr } = await hosts.try(...deploy, ...shopFiles(release));
  assert.notEqual(code, 0);
  assert.match(stdout + stderr, /rolled back/);
  assert.match(stdout + stderr, /Error: broken release/);

  const listed = await hosts.try('problems', '--stack=shop');
  assert.equal(listed.code, 1, listed.stderr);
  assert.match(listed.stdout, /^rolled-back +service shop_web /m);
  // Any change of the service ends that report.
  await hosts.skein('service', 'update', '--detach', '--label-add=reviewed=yes', 'shop_web');

  // A replica that starts after the rollback needs the previous release's config.
  const replica = (await shop.tasks('shop_web')).find(isServing);
  const host = hosts.all.find(({ name }) => name === replica?.node);
  assert.ok(host !== undefined && replica?.containerId);
  await host.engine.docker('stop', replica.containerId);
}

test('the shop loses no order in its first week', { skip: whyNoShop() ?? false }, async (t) => {
  using undo = new Undo();
  await using shop = await Shop.prepare({ undo });
  const { hosts } = shop;
  const { manager } = hosts;

  // Keep Postgres off the manager, so that their partitions are two different steps.
  await hosts.skein('node', 'update', '--availability=pause', manager.name);
  await shop.open();
  await hosts.skein('node', 'update', '--availability=active', manager.name);
  const { host: home } = await shop.database();
  const otherWorker = hosts.workers.find((host) => host !== home) ?? assert.fail();
  await using problems = new ProblemLog(t, hosts);

  await shop.step(
    t,
    'nginx resolves once, and no order fails in a rolling update',
    problems.none(() => assertNoOrderFails(shop, () => updateWeb(shop))),
  );
  const edge = 'Traefik and Prometheus follow a manager restart and a rolling update';
  const skip = whyNoClientImages();
  await (skip ? t.test(edge, { skip }) : shop.step(t, edge, () => serveThroughTraefik(shop)));
  await shop.step(
    t,
    'Postgres is killed, and restarts on its node',
    problems.expect([/^crashing shop_db: task: non-zero exit \(137\)/m], () => killPostgres(shop)),
  );
  await shop.quietStep(
    t,
    'the worker with Postgres restarts slowly, and no container does',
    problems.none(() => restartNode(shop, home, WORKER_RESTART_MS)),
  );
  for (const [role, host] of [
    ['the worker with Postgres', home],
    ['the manager', manager],
  ] as const) {
    await shop.quietStep(
      t,
      `${role} restarts: no container does, and no order fails`,
      problems.none(() => assertNoOrderFails(shop, () => restartNode(shop, host, 0))),
    );
  }
  await shop.step(
    t,
    'dockerd restarts under Postgres, which returns on its node',
    problems.expect([engineDown(home)], () => restartDockerd(shop)),
  );
  await shop.step(
    t,
    'a dockerd stays down: node ls reports it, and its tasks are replaced',
    problems.expect([engineDown(otherWorker)], () => stopDockerd(shop, otherWorker)),
  );
  await shop.step(t, 'a replica moves to the node that came back, and no order fails', () =>
    assertNoOrderFails(shop, () => rebalanceWeb(shop, otherWorker)),
  );
  await shop.step(
    t,
    'the node with Postgres is cut off: the task waits for its volume',
    problems.expect([silent(home), databaseWaits(home)], () =>
      assertNodeAlert(hosts, home, () => isolateDatabase(shop, problems)),
    ),
  );
  await shop.quietStep(
    t,
    'the manager is cut off for 40 s, and evicts nothing',
    problems.expect(hosts.workers.map(silent), () => isolateManager(shop)),
  );
  await shop.step(
    t,
    'a broken release is rolled back',
    problems.expect([/^rolled-back shop_web: .*non-zero exit \(1\)/m], () =>
      deployBrokenRelease(shop),
    ),
  );
  await t.test('no crash is still listed', async () => void (await problems.allResolved()));
  const terminal = { skip: missingCommands('tmux').length > 0 && 'needs tmux' };
  await t.test('psql finds an order, in a terminal', terminal, () => queryInTerminal(shop));
  await t.test('the broken release’s last lines outlive its service', () =>
    findLinesOfRemoved(shop, 'shop_web', /Error: broken release/),
  );
});
