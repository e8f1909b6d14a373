/** Restore drills of the shop's Postgres, with real restic and a webhook. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { globSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { TestContext } from 'node:test';
import { type Hosts, WAIT_MS } from '../hosts.ts';
import { until } from '../until.ts';
import type { Shop } from './shop.ts';

const VOLUME = 'shop_pgdata';

/** Has the orders, the secret and what `after_restore` has made, and no route out of the container. */
export const DRILL_CHECK = [
  'sh',
  '-ec',
  `test -s $$POSTGRES_PASSWORD_FILE; test $$(wc -l </proc/net/route) -le 1
   psql -U shop -c 'select 1 / count(*) from orders left join restored on true'`,
];

const filesOf = (directory: string) =>
  globSync(`${directory}/**`)
    .toSorted()
    .map((path) => {
      const { size, mtimeMs } = statSync(path);
      return { path, size, mtimeMs };
    });

/** The containers and volumes of drills on all hosts. */
async function drillLeftovers({ all }: Hosts): Promise<string[]> {
  const lists = all.flatMap(({ engine }) => [
    engine.docker('volume', 'ls', '-q'),
    engine.docker('ps', '--all', '--format={{.Names}}'),
  ]);
  return (await Promise.all(lists))
    .join('\n')
    .split('\n')
    .filter((name) => name.includes('-drill-'));
}

async function assertPasses(t: TestContext, shop: Shop, bucket: string): Promise<void> {
  const { hosts } = shop;
  const before = [filesOf(bucket), await hosts.containers()];
  t.diagnostic(await hosts.skein('backup', 'drill', VOLUME));
  assert.deepEqual([filesOf(bucket), await hosts.containers()], before);
  assert.deepEqual(await drillLeftovers(hosts), []);
  const { host, containerId } = await shop.database();
  const sql = "select to_regclass('restored') is null";
  assert.equal(
    await host.engine.docker('exec', containerId, 'psql', '-U', 'shop', '-Atc', sql),
    't',
  );
  assert.match(await hosts.skein('volume', 'ls'), /DRILL\nshop_pgdata .* ago, took \w+\n$/);
  assert.match(
    await hosts.skein('metrics'),
    /^skein_volume_drill_duration_seconds .*volume=shop_pgdata/m,
  );
  assert.doesNotMatch(
    await hosts.skein('doctor', '--production', '--format=json'),
    /unproven-backup/,
  );
}

/** Needs one backup in `bucket`, and leaves an empty one after it. */
export async function testDrills(t: TestContext, shop: Shop, bucket: string): Promise<void> {
  const { hosts } = shop;
  const alerts: string[] = [];
  await using webhook = createServer((request, response) => {
    void text(request).then((body) => response.end(String(alerts.push(body))));
  });
  await once(webhook.listen(0, hosts.clientAddress), 'listening');
  const address = webhook.address();
  assert.ok(typeof address === 'object' && address !== null);
  const urlFile = join(hosts.directory, 'webhook');
  writeFileSync(urlFile, `http://${address.address}:${address.port}/`);
  const fails = async (cause: RegExp): Promise<void> => {
    const { code, stderr } = await hosts.try('backup', 'drill', VOLUME);
    assert.equal(code, 1, stderr);
    assert.match(stderr, cause);
    t.diagnostic(stderr);
    assert.deepEqual(await drillLeftovers(hosts), []);
  };

  await t.test('[DRL6] a drill of a damaged backup fails, and raises an alert', async () => {
    const [{ path } = assert.fail()] = filesOf(bucket).toSorted((a, b) => b.size - a.size);
    const intact = readFileSync(path);
    const middle = intact.length >> 1;
    writeFileSync(path, Buffer.from(intact).fill(0, middle, middle + 64));
    const cause = /cannot restore backup \w+ of shop_pgdata on node h\d: restic/;
    await fails(cause).finally(() => writeFileSync(path, intact));
    await hosts.skein(
      'alert',
      'add',
      'drills',
      `--url-file=${urlFile}`,
      '--after=1s',
      '--only=drill-failed',
    );
    await until('the alert arrives', WAIT_MS, () => alerts.some((body) => cause.test(body)));
    await hosts.skein('alert', 'rm', 'drills');
  });

  await t.test(
    '[DRL1] [DRL2] a drill of Postgres passes, and changes neither it nor the target',
    () => assertPasses(t, shop, bucket),
  );

  await t.test('[DRL6] a drill of an empty backup fails', async () => {
    await hosts.skein('volume', 'update', '--backup-exclude=*', VOLUME);
    await hosts.skein('backup', 'create', VOLUME);
    await hosts.skein('volume', 'update', '--backup-exclude=', VOLUME);
    await fails(/the newest backup, \w+, has no files/);
    const { code, stdout } = await hosts.try('doctor', '--production');
    assert.match(stdout, /data-loss +volume shop_pgdata is lost/);
    assert.equal(code, 1);
  });
}
