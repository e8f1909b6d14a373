/**
 * `npm run screenshot` makes the README's picture of the console, docs/operate/console.png. It runs examples/shop with
 * its HTTPS route on three Docker hosts in network namespaces.
 * It needs root, Docker and Chromium, like the end-to-end tests.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { launchBrowser } from '../../test/support/browser.ts';
import { ConsolePage } from '../../test/support/console-page.ts';
import { Hosts, WAIT_MS } from '../../test/support/hosts.ts';
import { SHOP_DIRECTORY, whyNoShop } from '../../test/support/shop/shop.ts';
import { Undo } from '../../test/support/undo.ts';

assert.equal(whyNoShop(), undefined);
using undo = new Undo();
const hosts = await Hosts.start({ undo, names: ['server1', 'server2', 'server3'] });
process.env['SHOP_HOST'] = 'shop.test';
await hosts.skein('stack', 'deploy', '-c', join(SHOP_DIRECTORY, 'compose.https.yaml'), 'shop');

await using browser = await launchBrowser(undo, hosts.manager.namespace.prefix);
const page = await browser.newPage({ viewport: { width: 1200, height: 400 } });
page.setDefaultTimeout(WAIT_MS);
const web = new ConsolePage(page);
await page.goto((await hosts.skein('console', '--print')).trim());
await web.row('shop_web').getByText('shop.test').waitFor();
await page.getByText('No problems').waitFor();
// A CPU figure needs two samples.
for (const name of ['shop_web', 'shop_db', 'shop_redis']) {
  await web
    .row(name)
    .getByText(/^<?\d\.\d\d$/)
    .waitFor();
}
await page.screenshot({ path: join(import.meta.dirname, '../../docs/operate/console.png') });
assert.deepEqual(web.errors, []);
