/** Patches the production guide's three distant servers under load, and compares that with a plain reboot. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPOSE_FILE } from '../support/guides/production.ts';
import { DISTANT, whyNoLatency } from '../support/latency.ts';
import { PatchLab, WAIT_MS, whyNoPatchLab } from '../support/patch/lab.ts';
import { Visitors } from '../support/patch/visitors.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const OPTIONS = { skip: whyNoPatchLab() ?? whyNoLatency() ?? false, timeout: 2_400_000 };
const OFF_MS = 30_000;
const PATCH = 'skein cluster patch --yes';

const SITE_FILE = `name: site
services:
  web:
    build: .
    expose: [8000]
    deploy: { replicas: 2 }
    x-skein: { routes: [{ host: www.example.test, dns: managed }] }
`;

async function openSites(lab: PatchLab) {
  const { reader, guide } = lab;
  await lab.deploy();
  await reader.write('site.yaml', SITE_FILE);
  await reader.type('skein stack deploy -c site.yaml');
  const dns = guide.cloudflare;
  await until('both names have three addresses', WAIT_MS, () => {
    return [...dns.records.values()].filter(({ type }) => type === 'A').length === 6;
  });
  const ca = await guide.laptop.sh('skein cert root');
  return {
    shop: new Visitors({
      host: 'shop.example.test',
      ca,
      dns,
      page: (id) => [`/cgi-bin/order?${id}`, String(id)],
    }),
    site: new Visitors({ host: 'www.example.test', ca, dns, page: () => ['/', 'hello'] }),
  };
}

async function assertStored(lab: PatchLab, ids: readonly number[]): Promise<void> {
  const stored = new Set((await lab.sql('table orders')).map(Number));
  assert.ok(ids.length > 0);
  assert.deepEqual(
    ids.filter((id) => !stored.has(id)),
    [],
  );
}

async function patch(lab: PatchLab): Promise<void> {
  const before = await lab.volume();
  await lab.reader.type(PATCH);
  await lab.assertHealthy();
  assert.deepEqual(await lab.packages(), Array(3).fill('installed 2'));
  assert.deepEqual(lab.reboots.toSorted(), ['server1', 'server2', 'server3']);
  assert.deepEqual([lab.reboots.at(-1), lab.mostOff], [before.node, 1]);
  await lab.assertSwapped(before);
}

async function patchAgain(lab: PatchLab): Promise<void> {
  const containers = () => Promise.all(lab.guide.servers.map((each) => each.sh('docker ps -q')));
  const before = await containers();
  await lab.reader.type('skein cluster patch --dry-run');
  await lab.reader.type(PATCH);
  assert.deepEqual([await containers(), lab.reboots.length], [before, 3]);
}

async function rebootDatabaseServer(lab: PatchLab): Promise<void> {
  const server = lab.server((await lab.volume()).node);
  await server.sh('systemctl reboot');
  await until('it is off', WAIT_MS, () => !server.isOn);
  await until('it is on', WAIT_MS, () => server.isOn);
  await until('the database answers', WAIT_MS, () => lab.sql('select 1'));
  await lab.untilHealthy();
}

test(
  'cluster patch loses no order, and a reboot fails twice as many requests',
  OPTIONS,
  async (t) => {
    using undo = new Undo();
    const log = (text: string): void => t.diagnostic(text);
    await using lab = await PatchLab.boot(undo, {
      composeFile: COMPOSE_FILE,
      latencies: DISTANT,
      offMs: OFF_MS,
      log,
    });
    try {
      const { shop, site } = await openSites(lab);
      const underLoad = async (title: string, work: Promise<void>) => {
        const [orders, pages] = await Promise.all([shop.during(work), site.during(work)]);
        for (const [stack, { acknowledged, failures }] of Object.entries({
          shop: orders,
          site: pages,
        })) {
          const total = acknowledged.length + failures.length;
          log(
            [
              `${title}: ${failures.length} of ${total} requests to ${stack} failed`,
              ...failures.slice(0, 5),
            ].join('\n'),
          );
        }
        await assertStored(lab, orders.acknowledged);
        return { orders, pages };
      };
      await lab.publish(2, 'systemctl restart docker');
      await lab.reader.type('skein cluster patch --dry-run', { code: 1 });
      const patched = await underLoad('cluster patch', patch(lab));
      await patchAgain(lab);
      const rebooted = await underLoad('a plain reboot', rebootDatabaseServer(lab));
      assert.deepEqual(patched.pages.failures, []);
      assert.ok(2 * patched.orders.failures.length <= rebooted.orders.failures.length);
    } catch (cause) {
      throw new Error(await lab.guide.describe(), { cause });
    }
  },
);
