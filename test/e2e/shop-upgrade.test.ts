/** A cluster of the last release that runs `examples/shop` is upgraded node by node. */
import assert from 'node:assert/strict';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { oldVersion } from '../support/old-version.ts';
import { eventually, Shop, SHOP_DIRECTORY, whyNoShop } from '../support/shop/shop.ts';
import { isServing } from '../support/shop/status.ts';
import { Undo } from '../support/undo.ts';

const RELEASE = '44ea6b0';

/** With Docker 28, that release does not connect a service's second network across hosts. */
const DOCKER = '20.10';

/** That release has no virtual IPs, so nginx has to resolve the name again and again. */
const NGINX_CONF = `server {
  listen 80;
  resolver 127.0.0.11 valid=2s ipv6=off;
  set $web http://web:8000;
  location / { proxy_pass $web; proxy_connect_timeout 1s; }
  location = /nginx-health { return 200; }
}
`;

type VolumeRow = { readonly name: string; readonly node: string; readonly mode: string };

/** Each nginx resolves `web` to a virtual IP, and reaches the application there. */
async function assertVirtualIps(shop: Shop): Promise<void> {
  const filters = { names: ['shop_web'] };
  const [service] = (await shop.hosts.swarm.control.ListServices({ filters })).services;
  const virtualIps = service?.endpoint?.virtualIps.map(({ addr }) => addr.split('/')[0]) ?? [];
  for (const { node, containerId } of (await shop.tasks('shop_proxy')).filter(isServing)) {
    const { engine } = shop.hosts.all.find(({ name }) => name === node) ?? assert.fail();
    await eventually(`nginx on ${node} reaches the virtual IP`, async () => {
      const wget = ['wget', '-O', '/dev/null', 'http://web:8000/health'];
      const { code, stderr } = await engine.try('exec', containerId ?? '', ...wget);
      return code === 0 && virtualIps.some((address) => stderr.includes(`(${address}:8000)`));
    });
  }
}

const skip = whyNoShop(DOCKER) ?? false;

test(`the shop on ${RELEASE} is upgraded without restarting a container`, { skip }, async (t) => {
  using undo = new Undo();
  const entry = oldVersion(RELEASE, undo);
  if (entry === undefined) return t.skip(`this checkout's history lacks ${RELEASE}`);
  await using shop = await Shop.prepare({ undo, entry, docker: DOCKER });
  const { hosts } = shop;
  const directory = join(hosts.directory, 'shop');
  cpSync(SHOP_DIRECTORY, directory, { recursive: true });
  writeFileSync(join(directory, 'nginx.conf'), NGINX_CONF);
  await shop.open(directory);
  const containers = await hosts.containers();

  hosts.useCurrentVersion();
  for (const host of hosts.all) {
    await shop.quietStep(t, `${host.name} is upgraded`, async () => {
      await hosts.stopNode(host);
      await hosts.startNode(host);
    });
  }
  await shop.quietStep(t, 'containers of the old version get virtual IPs', () =>
    assertVirtualIps(shop),
  );
  await shop.quietStep(t, 'the volume is listed as loose, on the node of Postgres', async () => {
    const { host } = await shop.database();
    const { node, mode } = await eventually('volume ls lists the volume', async () =>
      (await hosts.list<VolumeRow>('volume', 'ls')).find(({ name }) => name === 'shop_pgdata'),
    );
    assert.deepEqual({ node, mode }, { node: host.name, mode: 'loose' });
  });
  await shop.quietStep(t, 'deploying the same file again restarts nothing', async () => {
    const file = join(directory, 'compose.yaml');
    await hosts.skein('stack', 'deploy', '--timeout=5m', '-c', file, 'shop');
  });
  assert.deepEqual(await hosts.containers(), containers);
});
