import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { Config } from '@oclif/core';
import { Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { freePort } from '../../../../test/support/cluster.ts';
import { until } from '../../../../test/support/until.ts';
import { changesOf, Webhook } from '../../../../test/support/webhook.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { addAlert, type Client, Code, connect, listAlerts, removeAlert } from '../../api.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { COMMANDS } from '../../commands/index.ts';
import { realEnv } from '../../env.ts';
import type { NodeOptions } from '../../runtime/node/node.ts';

const PRIVATE = 'hunter2';
const TEAM = `/${PRIVATE}`;
const NAMES = ['a', 'b', 'c'] as const;

/** Three managers and a webhook. Manager c never stops. Their clock can be set ahead. */
class Site implements AsyncDisposable {
  readonly nodes: Nodes;
  readonly cluster: Client;
  readonly webhook: Webhook;
  readonly logged: string[] = [];
  readonly #directory: string;
  readonly #ports = new Map<string, number>();
  aheadMs = 0;
  /** Of the last command. */
  stderr = '';

  constructor(directory: string, webhook: Webhook) {
    this.#directory = directory;
    this.webhook = webhook;
    this.nodes = new Nodes(directory, STEADY_LEADER);
    this.cluster = connect(this.nodes.socket('c'));
  }

  async start(name: string, joins?: NodeOptions['join']): Promise<void> {
    const write = (fields: unknown, text: string): void =>
      void this.logged.push(`${text} ${inspect(fields)}`);
    const node = await this.nodes.start(name, joins, this.#ports.get(name) ?? (await freePort()), {
      log: { debug: write, info: write, warn: write, error: write },
      env: { ...realEnv, nowMs: () => realEnv.nowMs() + this.aheadMs },
    });
    const address = await until('the manager runs', TIMEOUT_MS, () => node.manager?.address);
    this.#ports.set(name, Number(address.split(':').at(-1)));
  }

  async skein(id: Extract<keyof typeof COMMANDS, `alert:${string}` | 'events'>, words: string) {
    const config = await Config.load(join(import.meta.dirname, '../../../..'));
    const Command = await COMMANDS[id]();
    const command = new Command(['--socket', this.nodes.socket('c'), ...words.split(' ')], config);
    const terminal = new FakeTerminal();
    command.terminal = terminal;
    await command.run();
    this.stderr = terminal.stderr;
    return terminal.stdout;
  }

  async urlFile(path: string): Promise<string> {
    const file = join(this.#directory, 'url');
    await writeFile(file, `${this.webhook.url(path)}\n`);
    return file;
  }

  changes(path: string): string[][] {
    return this.webhook.messages(path).map(changesOf);
  }

  /** Resolves when the alert has stored the delivery of so many open problems. */
  async settled(name: string, open: number): Promise<void> {
    await until(`${name} has ${open} open problems`, TIMEOUT_MS, async () => {
      const status = (await listAlerts(this.cluster)).find(({ alert }) => alert.name === name);
      return status?.open.length === open && !status.pending;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cluster[Symbol.dispose]();
    for (const name of NAMES) await this.nodes.stop(name);
  }
}

async function refusesInvalid({ cluster, webhook }: Site): Promise<void> {
  const url = webhook.url(TEAM);
  for (const wrong of [
    { name: 'a/b' },
    { url: PRIVATE },
    { url: `ftp://127.0.0.1/${PRIVATE}` },
    { url: `${url}\n${url}` },
    { url: url.padEnd(2049, 'x') },
    { type: 'constructor' },
    { only: ['crashed'] },
    { after: { seconds: -1 } },
    { heartbeat: { seconds: 1 } },
  ]) {
    await assert.rejects(cluster.alerts.AddAlert({ name: 'x', url, ...wrong }), {
      code: Code.INVALID_ARGUMENT,
      message: new RegExp(`^(?!.*${PRIVATE})`),
    });
  }
  assert.deepEqual(await listAlerts(cluster), []);
  const names = Array.from({ length: 20 }, (_, index) => `n${index}`);
  await Promise.all(names.map((name) => addAlert(cluster, { name, url })));
  await assert.rejects(addAlert(cluster, { name: 'N1', url }), { code: Code.ALREADY_EXISTS });
  await assert.rejects(addAlert(cluster, { name: 'x', url }), /limit of 20 alerts/);
  await Promise.all(names.map((name) => removeAlert(cluster, name)));
}

async function addsAndSigns(site: Site): Promise<void> {
  const flags = `--url-file ${await site.urlFile(TEAM)} --after 0s --only unplaced`;
  const { signingKey } = JSON.parse(await site.skein('alert:add', `team ${flags} --format json`));
  await site.skein('alert:test', 'team');
  const { headers, body } = site.webhook.received.at(-1) ?? assert.fail();
  const signed = [JSON.parse(body).id, headers['webhook-timestamp'], body].join('.');
  const key = Buffer.from(signingKey.replace('whsec_', ''), 'base64');
  const digest = createHmac('sha256', key).update(signed).digest('base64');
  assert.equal(headers['webhook-signature'], `v1,${digest}`);
  await site.skein('alert:mute', 'team --for 3h');
  assert.match(await site.skein('alert:ls', '--format table'), /^team +json .* muted for/m);
  await site.skein('alert:unmute', 'team');
}

async function showsFailures(site: Site): Promise<void> {
  const { webhook, cluster } = site;
  webhook.respond = (response) => void response.writeHead(500).end(PRIVATE);
  const file = await site.urlFile(`${TEAM}/broken`);
  await site.skein('alert:add', `broken --url-file ${file} --format slack --heartbeat 1h`);
  await assert.rejects(
    site.skein('alert:add', `both --url-file ${file} --format slack --type ntfy`),
    /--format slack contradicts --type ntfy/,
  );
  await assert.rejects(
    site.skein('alert:add', `untyped --url-file ${file} --heartbeat 1m`),
    /cannot add alert untyped: .*add --type monitor/,
  );
  await site.skein(
    'alert:add',
    `often --url-file ${await site.urlFile('/often')} --type ntfy --heartbeat 1m`,
  );
  assert.match(site.stderr, /posts 1440 messages a day to ntfy/);
  await removeAlert(cluster, 'often');
  const failing = async () =>
    (await cluster.problems.ListProblems({})).problems.find(({ code }) => code === 'alert-failing');
  const problem = await until('the failure is a problem', TIMEOUT_MS, failing);
  await assert.rejects(site.skein('alert:test', 'broken'), /HTTP status 500$/);
  const list = await site.skein('alert:ls', '--format table');
  assert.match(list, /^broken +slack .* failing for .*HTTP status 500/m);
  assert.ok(site.logged.some((line) => /cannot deliver an alert.*status 500/s.test(line)));
  const events = await site.skein('events', '--since 1d');
  assert.match(events, /alert add +broken +by the control socket of c/);
  const stored = [await cluster.control.ListSecrets({}), await cluster.control.ListResources({})];
  const shown = [list, events, ...site.logged, inspect([problem, stored], { depth: 9 })];
  assert.doesNotMatch(shown.join('\n'), new RegExp(PRIVATE));
  webhook.respond = (response) => void response.end();
  await site.skein('alert:test', 'broken');
  await until('the problem is over', TIMEOUT_MS, async () => (await failing()) === undefined);
  assert.equal(await site.skein('alert:rm', 'broken'), 'broken\n');
}

async function pingsMonitor(site: Site): Promise<void> {
  const { webhook, cluster } = site;
  const flags = `--url-file ${await site.urlFile('/ping')} --type monitor --after 0s --only unplaced`;
  const added = JSON.parse(await site.skein('alert:add', `monitor ${flags} --format json`));
  assert.deepEqual([added.heartbeat, added.signingKey, site.stderr], ['1m', null, '']);
  await site.skein('alert:test', 'monitor');
  const serviceId = await createUnplaced(cluster);
  await site.settled('monitor', 1);
  await assert.rejects(site.skein('alert:test', 'monitor'), /would count the test as a recovery/);
  await cluster.control.RemoveService({ serviceId });
  await removeAlert(cluster, 'monitor');
  const types = webhook.received
    .filter(({ path }) => path === '/ping')
    .map(({ body }) => JSON.parse(body).type);
  assert.deepEqual(new Set(types), new Set(['heartbeat']));
}

async function createUnplaced(cluster: Client): Promise<string> {
  const task = { container: { image: 'busybox' }, placement: { constraints: ['node.id==none'] } };
  const { service } = await cluster.control.CreateService({
    spec: {
      annotations: { name: 'web' },
      mode: { case: 'replicated', value: { replicas: 2n } },
      task: { placement: task.placement, runtime: { case: 'container', value: task.container } },
    },
  });
  return service?.id ?? '';
}

async function survivesElection(site: Site): Promise<void> {
  const { webhook, cluster, nodes } = site;
  // The first leader never learns that its message to this alert has arrived.
  const url = webhook.url('/slow');
  await addAlert(cluster, { name: 'slow', url, afterMs: 0, only: ['unplaced'] });
  webhook.respond = (response, { path }) => void (path === '/slow' || response.end());
  const serviceId = await createUnplaced(cluster);
  await site.settled('team', 1);
  await until('the slow alert is sent', TIMEOUT_MS, () => site.changes('/slow').length > 0);
  webhook.respond = (response) => void response.end();
  await nodes.stop('a');
  await site.settled('slow', 1);
  await cluster.control.RemoveService({ serviceId });
  // A new leader holds recoveries back for a while.
  site.aheadMs += 120_000;
  await site.settled('team', 0);
  await site.settled('slow', 0);
  assert.deepEqual(site.changes(TEAM), [['+unplaced web'], ['-unplaced web']]);
  const [alert, recovery] = webhook.messages(TEAM);
  assert.notEqual(alert?.manager, recovery?.manager);
  assert.deepEqual(site.changes('/slow'), [['+unplaced web'], ...site.changes(TEAM)]);
  const [first, repeated] = webhook.messages('/slow');
  assert.equal(first?.id, repeated?.id);
}

async function reportsQuorum(site: Site): Promise<void> {
  const url = site.webhook.url('/quorum');
  await addAlert(site.cluster, { name: 'pager', url, afterMs: 3_600_000, only: ['quorum'] });
  await listAlerts(site.cluster);
  await site.nodes.stop('b');
  const advanceUntil = (messages: number, stepMs: number) =>
    until(`message ${messages} arrives`, TIMEOUT_MS, () => {
      site.aheadMs += stepMs;
      return site.changes('/quorum').length >= messages;
    });
  await advanceUntil(1, 2000);
  await site.start('b');
  await advanceUntil(2, 200);
  assert.deepEqual(site.changes('/quorum'), [['+quorum c'], ['-quorum c']]);
}

test('alerts, with three managers', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-alerts-'));
  using webhook = await Webhook.start();
  await using site = new Site(directory.path, webhook);
  await site.start('a');
  const joins = await site.nodes.joinWith('manager', site.nodes.nodes.get('a') ?? assert.fail());
  for (const name of ['b', 'c']) {
    await site.start(name, joins);
    await site.nodes.becomes(name, NodeRole.MANAGER);
  }
  await t.test('[ALR12] invalid alerts are refused', () => refusesInvalid(site));
  await t.test('[ALR11] the printed key verifies a message', () => addsAndSigns(site));
  await t.test('[ALR6] [ALR9] failures are visible, without the URL', () => showsFailures(site));
  await t.test('[ALR4] an alert and its recovery are sent once across a leader change', () =>
    survivesElection(site),
  );
  await t.test('[ALR94] a monitor gets only heartbeats', () => pingsMonitor(site));
  await t.test('[ALR8] a manager without a leader reports it', () => reportsQuorum(site));
});
