/** A cluster of the last release that runs `examples/shop` is upgraded node by node. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { oldVersion } from '../support/old-version.ts';
import { eventually, Shop, SHOP_DIRECTORY, whyNoShop } from '../support/shop/shop.ts';
import { Undo } from '../support/undo.ts';

const RELEASE = '44ea6b0';

/** With Docker 28, that release does not connect a service's second network across hosts. */
const DOCKER = '20.10';

type VolumeRow = { readonly name: string; readonly node: string; readonly mode: string };

const skip = whyNoShop(DOCKER) ?? false;

test(`the shop on ${RELEASE} is upgraded without restarting a container`, { skip }, async (t) => {
  using undo = new Undo();
  const entry = oldVersion(RELEASE, undo);
  if (entry === undefined) return t.skip(`this checkout's history lacks ${RELEASE}`);
  await using shop = await Shop.prepare({ undo, entry, docker: DOCKER });
  const { hosts } = shop;
  await shop.open();
  const containers = await hosts.containers();

  hosts.useCurrentVersion();
  for (const host of hosts.all) {
    await shop.quietStep(t, `${host.name} is upgraded`, async () => {
      await hosts.stopNode(host);
      await hosts.startNode(host);
    });
  }
  await shop.quietStep(t, 'the volume is listed as loose, on the node of Postgres', async () => {
    const { host } = await shop.database();
    const { node, mode } = await eventually('volume ls lists the volume', async () =>
      (await hosts.list<VolumeRow>('volume', 'ls')).find(({ name }) => name === 'shop_pgdata'),
    );
    assert.deepEqual({ node, mode }, { node: host.name, mode: 'loose' });
  });
  await shop.quietStep(t, 'deploying the same file again restarts nothing', async () => {
    const file = join(SHOP_DIRECTORY, 'compose.yaml');
    await hosts.skein('stack', 'deploy', '--timeout=5m', '-c', file, 'shop');
  });
  assert.deepEqual(await hosts.containers(), containers);
});
