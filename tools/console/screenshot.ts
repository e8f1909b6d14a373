/**
 * `npm run screenshot` makes the README's picture of the console, docs/operate/console.png. It runs examples/shop with
 * customers on three Docker hosts in network namespaces, beside a second stack with a service that does not fit.
 * It needs root, Docker and Chromium, like the end-to-end tests.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { launchBrowser } from '../../test/support/browser.ts';
import { ConsolePage } from '../../test/support/console-page.ts';
import { WAIT_MS } from '../../test/support/hosts.ts';
import { Shop, whyNoShop } from '../../test/support/shop/shop.ts';
import { Undo } from '../../test/support/undo.ts';

const REPORTS = `
services:
  queue:
    image: redis:8-alpine
  export:
    image: node:26-alpine
    command: [node, -e, 'setInterval(() => {}, 1000)']
    deploy:
      replicas: 2
      resources: { reservations: { memory: 512g } }
`;

assert.equal(whyNoShop(), undefined);
using undo = new Undo();
await using shop = await Shop.prepare({ undo });
const { hosts } = shop;
await shop.open();
const file = join(hosts.directory, 'reports.yaml');
writeFileSync(file, REPORTS);
await hosts.skein('stack', 'deploy', '--detach', '-c', file, 'reports');

await using browser = await launchBrowser(undo, hosts.manager.namespace.prefix);
const page = await browser.newPage({ viewport: { width: 1200, height: 580 } });
page.setDefaultTimeout(WAIT_MS);
const web = new ConsolePage(page);
await page.goto((await hosts.skein('console', '--print')).trim());
await web.problems.getByText('reports_export', { exact: true }).waitFor();
// A CPU figure needs two samples.
for (const name of ['shop_web', 'shop_proxy', 'reports_queue']) {
  await web
    .row(name)
    .getByText(/^<?\d\.\d\d$/)
    .waitFor();
}
await page.screenshot({ path: join(import.meta.dirname, '../../docs/operate/console.png') });
assert.deepEqual(web.errors, []);
