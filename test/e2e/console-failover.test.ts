/** A volume's failover and the terminal in Chromium, with containers on two workers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hostDate } from '../../src/shared/model/host-time.ts';
import { freePort } from '../support/cluster.ts';
import { launchBrowser } from '../support/browser.ts';
import { ConsolePage } from '../support/console-page.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { WorkerLab } from '../support/worker-lab.ts';
import { whyNoConsole } from './console-scenario.ts';

const FILE = `
services:
  db:
    image: busybox
    pull_policy: never
    command: [sleep, '9999']
    restart: always
    stop_signal: SIGKILL
    volumes: ['data:/data']
    deploy: { update_config: { monitor: 1s } }
volumes: { data: {} }
`;

/** Runs a command in the task's terminal, and waits for a text that the command itself does not contain. */
async function expectOutput(admin: ConsolePage, command: string, output: string): Promise<void> {
  const terminal = await admin.terminal('shop_db.1');
  await terminal.keyboard.type(`${command}\n`);
  await terminal.getByText(output).first().waitFor();
  await terminal.close();
}

test(
  '[CNS40] [CNS11] a file that was written in a terminal is there after a failover in the console',
  { skip: whyNoConsole() ?? false },
  async () => {
    using lab = new WorkerLab({}, [`--listen-console=127.0.0.1:${await freePort()}`]);
    await lab.start({ names: ['a', 'b'] });
    using undo = new Undo();
    await using browser = await launchBrowser(undo);
    const context = await browser.newContext();
    context.setDefaultTimeout(WAIT_MS);
    const admin = new ConsolePage(await context.newPage());
    await admin.page.goto((await lab.skein('console', '--print')).stdout.trim());
    const { outcome, report } = await admin.deploy('shop', FILE);
    assert.equal(outcome, 'Deployed', report);

    await admin.openService('shop_db');
    await expectOutput(admin, 'echo row$((6 * 7)) | tee /data/file', 'row42');
    const writtenMs = Date.now();
    await lab.succeed('volume', 'update', 'shop_data', '--copies=1', '--copy-every=1h');
    const home = await until('the volume is copied', WAIT_MS, async () => {
      const [volume] = (await lab.swarm.client.volumes.ListNamedVolumes({})).volumes;
      const copiedMs = hostDate(volume?.record?.standbys[0]?.capturedAt).getTime();
      return copiedMs > writtenMs && volume?.hostname;
    });
    const standby = home === 'a' ? 'b' : 'a';

    await lab.worker(home).daemon.kill();
    await admin.row('shop_db.1').getByText('Unknown', { exact: true }).waitFor();
    assert.equal(await admin.page.getByRole('link', { name: 'Terminal in' }).count(), 0);
    for (const screen of ['Services', 'Nodes'] as const) {
      await admin.open(screen);
      await admin.page.getByRole('heading', { name: screen, exact: true }).waitFor();
      await admin.problems.locator('li.critical').getByText('node-down').first().waitFor();
    }

    await admin.open('Volumes');
    await admin.page.getByRole('heading', { name: 'Volumes', exact: true }).waitFor();
    const loss = new RegExp(`written to shop_data after .* will be lost: .* on node ${standby}`);
    await admin.act('Fail over shop_data', {}, loss);
    await admin.row('shop_data').getByRole('link', { name: standby, exact: true }).waitFor();
    await admin.openService('shop_db');
    await expectOutput(admin, 'cat /data/file', 'row42');
    assert.deepEqual(admin.errors, []);
  },
);
