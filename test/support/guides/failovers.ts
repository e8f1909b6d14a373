/** Deploys the production guide's file with the shortest timers, and cuts the power of its database's host ten times. */
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isFailoverReady } from '../../../src/shared/model/data/volume-failover.ts';
import { newestCopyOf } from '../../../src/shared/model/data/volume-moves.ts';
import {
  homeOf,
  hosts,
  options,
  print,
  runScenario,
  sendCommandsTo,
  skein,
  WAIT_MS,
} from '../three-hosts/scenario.ts';
import { until } from '../until.ts';
import { COMPOSE_FILE } from './production.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';

const FAILOVERS = 10;

/** Each replica keeps taking orders: it stores a file, and then the row that names it. */
const PROJECT = {
  'compose.yaml': COMPOSE_FILE.replace('example.com', 'example.test'),
  'timers.yaml': 'x-skein: { copies: { every: 10s, after: 30s } }\n',
  '.env': 'DB_PASSWORD=example\n',
  Dockerfile: 'FROM postgres:18-alpine\nCOPY start /start\nCMD ["sh", "/start"]\n',
  start: `orders() {
  echo 'create table if not exists orders (file text);'
  while sleep 0.05; do
    read -r file </proc/sys/kernel/random/uuid
    echo tea >/app/uploads/$file && echo "insert into orders values ('$file');" || exit
  done
}
while sleep 1; do orders | psql -q -v ON_ERROR_STOP=1 "$DATABASE_URL?connect_timeout=5"; done &
trap exit INT TERM; busybox httpd -f -p 8000 -h /app/uploads & wait
`,
};

async function rows(): Promise<string[]> {
  const text = await skein(`exec shop_db -- psql -U shop -Atc 'select file from orders'`);
  return text.split('\n').filter(Boolean);
}

/** Waits for new orders, and returns the number of all. */
async function checkOrders(): Promise<number> {
  const before = await until('the database answers', WAIT_MS, rows);
  const orders = await until('new orders arrive', WAIT_MS, async () => {
    const now = await rows();
    return now.length > before.length && now;
  });
  const listing = await until('a replica runs', WAIT_MS, () =>
    skein('exec shop_web -- find /app/uploads -type f -size +0'),
  );
  const files = new Set(listing.split('\n'));
  assert.deepEqual(
    orders.filter((file) => !files.has(`/app/uploads/${file}`)),
    [],
  );
  return orders.length;
}

async function failOver(): Promise<void> {
  const victim = await homeOf('shop_pgdata');
  const survivor = hosts.find((host) => host !== victim) ?? assert.fail();
  sendCommandsTo(survivor);
  const records = async () => {
    await sleep(500);
    const { volumes } = await survivor.ask((client, call) =>
      client.volumes.ListNamedVolumes({}, call),
    );
    return volumes.flatMap(({ name, record }) =>
      name.startsWith('shop_') && record ? record : [],
    );
  };
  const sinceMs = Date.now();
  await until('the new orders are copied', WAIT_MS, async () =>
    (await records()).every(
      (record) =>
        isFailoverReady(record) && hostDate(newestCopyOf(record)?.capturedAt).getTime() > sinceMs,
    ),
  );
  await until(
    'all managers are back',
    WAIT_MS,
    async () => (await skein('node ls')).match(/ ready /g)?.length === hosts.length,
  );
  await victim.cutPower();
  await until('the volumes have failed over', WAIT_MS, async () =>
    (await records()).every(
      ({ home, operation }) => home?.hostname !== victim.name && operation === undefined,
    ),
  );
  await victim.powerOn();
}

await runScenario('shop', async () => {
  await mkdir(join(options.work, 'shop'));
  for (const [name, text] of Object.entries(PROJECT))
    await writeFile(join(options.work, 'shop', name), text);
  await skein('env import --stack shop shop/.env');
  const plan = await skein(
    'stack deploy --resolve-image=never -c shop/compose.yaml -c shop/timers.yaml 2>&1',
  );
  assert.match(plan, /shop_pgdata, shop_uploads fail over together/);
  let count = await checkOrders();
  for (let round = 1; round <= FAILOVERS; round += 1) {
    await failOver();
    const copied = count;
    count = await checkOrders();
    assert.ok(count > copied, `only ${count} of ${copied} copied orders are left`);
    print(`failover ${round}: all ${count} rows have their files`);
  }
});
