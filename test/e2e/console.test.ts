/** The web console in Chromium, on one node with process tasks. console-scenario.ts has the part with Docker. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { connect as dial, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Locator } from 'playwright-core';
import { type Cluster, connect, createToken, type TokenOptions } from '../../src/main/api.ts';
import { findNode } from '../../src/shared/client/lookup.ts';
import { inPreview } from '../../src/shared/client/previews.ts';
import { listReleases } from '../../src/shared/client/releases.ts';
import { launchBrowser } from '../support/browser.ts';
import { ConsolePage } from '../support/console-page.ts';
import { startWithConsole } from '../support/http-api.ts';
import { Nodes } from '../support/nodes.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 60_000;
const SLEEP = 'exec sleep 600';

const service = (name: string, script: string, more = '', deploy = ''): string => `
  ${name}:
    image: none
    network_mode: host
    command: [sh, -c, ${JSON.stringify(script)}]
    stop_grace_period: 100ms
    ${more}
    deploy:
      update_config: { monitor: 2s }
      rollback_config: { monitor: 100ms }
      ${deploy}`;

const file = (...services: readonly string[]): string => `services:${services.join('')}\n`;

/** Of a service in the result of a deploy. */
const statusOf = (region: Locator, name: string): Promise<string> =>
  region.getByRole('listitem', { name, exact: true }).locator('.status').innerText();

type Scene = {
  readonly origin: string;
  readonly cluster: Cluster;
  readonly admin: ConsolePage;
  readonly newPage: () => Promise<ConsolePage>;
  readonly logIn: (options: TokenOptions, address?: string) => Promise<ConsolePage>;
};

const API = service('api', SLEEP, 'environment: { KEY: hunter1, OLD: hunter1 }');
const NEW_API = service('api', SLEEP, 'environment: { KEY: hunter2, NEW: hunter2 }');
const [WEB, SAME] = [service('web', SLEEP), service('same', SLEEP)];

async function showsFinalState({ admin }: Scene): Promise<void> {
  const good = await admin.deploy('shop', file(WEB, API, SAME));
  assert.equal(good.outcome, 'Deployed', good.report);
  const crashing = service('web', 'echo no database; exit 3');
  const bad = await admin.deploy('shop', file(crashing, NEW_API, SAME, service('added', SLEEP)));
  assert.equal(bad.outcome, 'Rolled back', bad.report);
  assert.deepEqual(
    await Promise.all(
      ['web', 'api', 'same', 'added'].map((name) => statusOf(admin.result, `shop_${name}`)),
    ),
    ['Rolled back', 'Rolled back', 'Unchanged', 'Removed'],
  );
  assert.match(bad.report, /The stack shop is on release 1\.[^]*no database/);
  assert.doesNotMatch(bad.report, /service rollback|paused|Deployed/);
}

async function namesVariables({ admin, logIn }: Scene): Promise<void> {
  await admin.page.getByLabel('Variables').fill('UNUSED=hunter3');
  const changed = await admin.deploy('shop', file(WEB, NEW_API, SAME));
  assert.equal(changed.outcome, 'Deployed', changed.report);
  assert.doesNotMatch(changed.report, /hunter/);
  await admin.page.getByLabel('Variables').fill('');
  const lines = ['env: change KEY', 'env: add NEW', 'env: remove OLD'];
  const viewer = await logIn({ name: 'viewer', role: 'viewer' });
  await viewer.openService('shop_api');
  await viewer.openTab('Changes');
  await viewer.page.getByText('From the previous version').waitFor();
  assert.deepEqual(await viewer.page.locator('.differences li').allInnerTexts(), lines);
  const operator = await logIn({ name: 'operator', role: 'operator' });
  await operator.openService('shop_api');
  const dialog = await operator.ask('Roll back');
  await dialog.getByText('It undoes these changes').waitFor();
  assert.deepEqual(await dialog.locator('.differences li').allInnerTexts(), lines);
}

async function hidesRefusedControls({ origin, logIn }: Scene): Promise<void> {
  const [logs, operate] = [
    ['Logs', 'Requests'],
    ['Scale', 'Restart', 'Roll back'],
  ];
  for (const [role, stack, expected] of [
    ['viewer', 'shop', []],
    ['viewer', '', ['Nodes', 'Volumes']],
    ['operator', '', [...logs, 'Nodes', 'Volumes', ...operate, 'Drain']],
    ['admin', 'shop', [...logs, ...operate]],
    ['deployer', 'shop', [...logs, ...operate, 'Roll back the stack']],
  ] as const) {
    const user = await logIn({ name: `${role}-of-${stack || 'all'}`, role, stack });
    const seen = new Set<string>();
    const look = async (rollback = 'Roll back'): Promise<void> => {
      const controls = user.page.locator(
        '.bar nav a, main .button, main .actions button, td button',
      );
      for (const text of await controls.allInnerTexts())
        seen.add(text === 'Roll back' ? rollback : text.replace(/^Services[^]*/, 'Services'));
    };
    await user.openService('shop_api');
    await look();
    await user.page.goto(`${origin}/stacks/shop`);
    await user.row('1').waitFor();
    await look('Roll back the stack');
    if (stack === '') {
      await user.open('Nodes');
      await user.row('a').first().waitFor();
      await look();
    } else {
      await user.page.goto(`${origin}/stacks/blog`);
      await user.page.getByText('Your token sees only the stack shop.').waitFor();
    }
    seen.delete('Roll back to it anyway');
    seen.delete('');
    assert.deepEqual(seen, new Set(['Services', ...expected]), `${role} of ${stack}`);
    assert.deepEqual(user.errors, []);
    await user.page.context().close();
  }
}

async function cancelsAndRollsBack({ origin, admin, logIn }: Scene): Promise<void> {
  const stuck = service('web', SLEEP, '', 'placement: { constraints: [node.hostname==none] }');
  const region = await admin.plan('shop', file(stuck, NEW_API, SAME));
  await region.getByText('no node can run shop_web now: no node satisfies').waitFor();
  await region.getByRole('button', { name: 'Deploy', exact: true }).click();
  await region.getByRole('listitem', { name: 'shop_web' }).waitFor();
  await admin.page.reload();
  await region.getByText('The deploy of shop continues').waitFor();
  const colleague = await logIn({ name: 'colleague', role: 'admin' });
  await colleague.page.goto(`${origin}/stacks/shop`);
  await colleague.cancelDeploy();
  await region.getByText('Cancelled', { exact: true }).waitFor();
  assert.equal(await statusOf(region, 'shop_web'), 'Stored, not verified');
  await region.getByRole('link', { name: 'Roll back to release 3' }).click();
  await admin.page.getByRole('dialog').getByRole('button', { name: 'Roll back' }).click();
  assert.equal(await admin.page.locator('.outcome').innerText(), 'Rolled back to release 3');
  assert.equal(await statusOf(admin.page.locator('main'), 'shop_web'), 'Restored');
  await admin.page.getByText('Rollback to release 3').waitFor();
  await admin.page.getByText('Deploying', { exact: true }).waitFor({ state: 'detached' });
}

async function warnsOfNetworks({ admin }: Scene): Promise<void> {
  const region = await admin.plan(
    'ordinary',
    'services: { web: { image: none, command: [date] } }',
  );
  await region.getByText(/no node can run ordinary_web now: .* the overlay driver/).waitFor();
}

const BURST = 1500;

async function pagesThroughBurst({ origin, admin }: Scene): Promise<void> {
  const burst = service('burst', `seq ${BURST}; ${SLEEP}`);
  const colors = service(
    'colors',
    `printf 'an e\\033[31mrror\\n'; printf '%03000d needle\\n' 0; ${SLEEP}`,
  );
  const { outcome, report } = await admin.deploy('blog', file(burst, colors));
  assert.equal(outcome, 'Deployed', report);
  const all = Array.from({ length: BURST }, (_, at) => String(at + 1));
  const shown = (): Promise<string[]> => admin.logLines.locator('.text').allTextContents();
  const loadAll = (direction: string): Promise<unknown> =>
    until(`all ${direction} lines are loaded`, WAIT_MS, async () => {
      const more = admin.page.getByRole('button', { name: `Load ${direction} lines` });
      if (!(await more.isVisible())) return true;
      if ((await more.getAttribute('aria-busy', { timeout: 1000 })) !== 'true')
        await more.click({ timeout: 1000 });
      return false;
    });
  await admin.page.goto(`${origin}/logs?service=blog_burst`);
  await admin.logLines.getByText(String(BURST), { exact: true }).waitFor();
  await loadAll('earlier');
  assert.deepEqual(await shown(), all);

  await admin.logLines.focus();
  for (const key of ['Tab', 'ArrowDown', 'Enter']) await admin.page.keyboard.press(key);
  await admin.logLines.locator('.target').waitFor();
  await loadAll('earlier');
  await loadAll('later');
  assert.deepEqual(await shown(), all);

  for (const word of ['error', 'needle']) {
    await admin.page.goto(`${origin}/logs?service=blog_colors&q=${word}`);
    await admin.logLines.waitFor();
    assert.equal((await admin.logLines.locator('mark').allInnerTexts()).join(''), word);
  }
}

/** Forwards to the console, as an SSH tunnel does. While it is cut, it closes every connection. */
async function openTunnel(origin: string) {
  const sockets = new Set<Socket>();
  let isCut = false;
  const server = createServer((near) => {
    if (isCut) return void near.destroy();
    const far = dial(Number(new URL(origin).port), '127.0.0.1');
    sockets.add(near);
    for (const socket of [near, far]) socket.on('error', () => near.destroy());
    near.on('close', () => far.destroy());
    near.pipe(far).pipe(near);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  assert.ok(address !== null && typeof address === 'object');
  const cut = (): void => {
    isCut = true;
    for (const socket of sockets) socket.destroy();
  };
  return {
    origin: `http://127.0.0.1:${address.port}`,
    cut,
    restore: () => void (isCut = false),
    [Symbol.dispose]: (): void => {
      cut();
      server.close();
    },
  };
}

async function survivesCut({ origin, cluster, logIn }: Scene): Promise<void> {
  using tunnel = await openTunnel(origin);
  const user = await logIn({ name: 'remote', role: 'admin' }, tunnel.origin);
  // The deploy waits for this lock, so it ends while the connection is cut.
  const lock = { stack: 'far', lockId: 'other', action: 'deploy' };
  const region = await user.plan('far', file(WEB));
  await cluster.releases.LockStack(lock);
  await region.getByRole('button', { name: 'Deploy', exact: true }).click();
  await region.getByText('Stack far is locked').waitFor();
  tunnel.cut();
  await user.clusterStatus.getByText('Disconnected').waitFor();
  await cluster.releases.UnlockStack(lock);
  await until('the release has succeeded', WAIT_MS, async () => {
    const [release] = await listReleases(cluster, 'far');
    return release?.outcome === 'succeeded';
  });
  tunnel.restore();
  assert.equal(await region.locator('.outcome').innerText(), 'Deployed');
  assert.equal(await region.getByText('Stack far is locked').count(), 1);
  await user.page.reload();
  await region.getByText('1 service is up to date in far').waitFor();
  await user.page.getByLabel('Stack name').fill('near');
  await region.getByText('The plan appears here').waitFor();
  await user.page.context().close();
}

async function refusesPreviews({ origin, cluster, admin, newPage }: Scene): Promise<void> {
  const region = await admin.plan('shop-pr-1', file(WEB));
  const button = region.getByRole('button', { name: 'Deploy', exact: true });
  await button.waitFor();
  await cluster.previews.ClaimPreview({ stack: 'shop-pr-1' });
  await button.click();
  assert.equal(await region.locator('.outcome').innerText(), 'Failed');
  assert.match(await region.innerText(), /it is a preview/);
  await admin.plan('shop-pr-1', file(WEB));
  await region.getByText('Cannot deploy these files').waitFor();
  assert.match(await region.innerText(), /it is a preview/);

  const { page } = await newPage();
  const options = { name: 'previews', role: 'deployer', stack: 'shop-pr-*' } as const;
  await page.goto(origin);
  await page.getByLabel('API token').fill((await createToken(cluster, options)).bearer);
  await page.keyboard.press('Enter');
  await page.getByText('Cannot log in: token previews is limited to the previews').waitFor();
  await page.context().close();
}

async function explainsRollback({ admin }: Scene): Promise<void> {
  const { outcome, report } = await admin.deploy('far', file(service('web', `date; ${SLEEP}`)));
  assert.equal(outcome, 'Deployed', report);
  await admin.openService('far_web');
  await admin.act('Restart');
  const dialog = await admin.ask('Roll back');
  await dialog.getByText('The last change was a restart').waitFor();
  await dialog.getByRole('link', { name: 'Roll back the stack' }).click();
  await dialog.getByRole('heading', { name: 'Roll back far to release 1' }).waitFor();
  await dialog.getByRole('button', { name: 'Cancel' }).click();
}

async function offersDrainWhenPaused({ cluster, admin }: Scene): Promise<void> {
  const { id } = await findNode(cluster.control, 'a');
  await cluster.operator.PauseNode({ nodeId: id });
  await admin.open('Nodes');
  await admin.page.getByRole('button', { name: 'Activate a' }).waitFor();
  assert.ok(await admin.page.getByRole('button', { name: 'Drain a' }).isVisible());
  await cluster.operator.ActivateNode({ nodeId: id });
}

async function saysNotFound({ origin, logIn }: Scene): Promise<void> {
  const { page } = await logIn({ name: 'lost', role: 'admin' });
  await page.goto(`${origin}/stacks/nope`);
  await page.getByRole('heading', { name: 'Stack nope not found' }).waitFor();
  assert.equal((await page.goto(`${origin}/nope`))?.status(), 404);
  await page.getByRole('heading', { name: 'Page not found' }).waitFor();
}

async function fitsPhone({ cluster, admin }: Scene): Promise<void> {
  const job = `
  backup:
    image: none
    network_mode: host
    command: [date]
    deploy: { mode: replicated-job }`;
  const { outcome, report } = await admin.deploy('jobs', file(job));
  assert.equal(outcome, 'Deployed', report);
  await admin.openService('jobs_backup');
  await admin.page.setViewportSize({ width: 320, height: 700 });
  const buttons = admin.page.locator('.heading .actions').locator('button, .button');
  const overflows = await buttons.evaluateAll((all) =>
    all.map(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth),
  );
  assert.deepEqual(overflows, [0, 0, 0, 0, 0]);

  const stack = 'shop-pr-1';
  const annotations = {
    name: `${stack}_web`,
    labels: { 'com.docker.stack.namespace': stack, 'com.skein.runtime': 'docker' },
  };
  const task = { runtime: { case: 'container', value: { image: 'none' } } } as const;
  const mode = { case: 'replicated', value: { replicas: 0n } } as const;
  await cluster.control.CreateService({ spec: { annotations, task, mode } }, inPreview(stack));
  await admin.open('Services');
  const name = admin.page.getByRole('link', { name: stack, exact: true });
  assert.equal(await name.evaluate(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth), 0);
}

const skip = existsSync('/usr/bin/chromium') ? false : 'this machine lacks chromium';

test('the web console', { skip }, async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-console-'));
  const nodes = new Nodes(directory.path);
  await using running = new AsyncDisposableStack();
  running.defer(() => nodes.stop('a'));
  const executor = { kind: 'process', stateDir: join(nodes.stateDir('a'), 'tasks') } as const;
  const node = await startWithConsole(nodes, 'a', { executor });
  const origin = `http://127.0.0.1:${node.console?.port}`;
  using cluster = connect(nodes.socket('a'));
  using undo = new Undo();
  await using browser = await launchBrowser(undo);
  const newPage = async (): Promise<ConsolePage> => {
    const context = await browser.newContext();
    context.setDefaultTimeout(WAIT_MS);
    return new ConsolePage(await context.newPage());
  };
  const logIn = async (options: TokenOptions, address = origin): Promise<ConsolePage> => {
    const user = await newPage();
    await user.logIn(address, (await createToken(cluster, options)).bearer);
    return user;
  };
  const admin = await logIn({ name: 'admin', role: 'admin' });
  for (const [title, step] of [
    ['[CNS50] the rows of an undone deploy say what became of each service', showsFinalState],
    ['[CNS51] a viewer and an operator see the names of changed variables', namesVariables],
    ['[UI7] each role sees only the controls that it may use', hidesRefusedControls],
    ['[CNS52] a stuck deploy is found again, cancelled and rolled back', cancelsAndRollsBack],
    ['[CNS53] a plan says that no node can run its network', warnsOfNetworks],
    ['[CNS54] log pages pass a burst, and a search shows its match', pagesThroughBurst],
    ["[CNS55] a deploy's result survives a cut connection and a reload", survivesCut],
    ["[CNS56] [CNS57] a preview's name and a pattern's token are refused", refusesPreviews],
    ["a service's rollback says that it undoes only a restart", explainsRollback],
    ['a paused node can be drained or activated', offersDrainWhenPaused],
    ['an unknown page or stack is not found', saysNotFound],
    ["a job's buttons and a preview's name fit a phone", fitsPhone],
  ] as const) {
    await t.test(title, () =>
      step({ origin, cluster, admin, newPage, logIn }).catch(async (error: unknown) => {
        const shown = await admin.page.locator('body').innerText();
        throw new Error(`the admin's page shows:\n${shown.slice(0, 4000)}`, { cause: error });
      }),
    );
  }
  assert.deepEqual(admin.errors, []);
});
