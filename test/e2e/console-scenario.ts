/** The web console in Chromium, served by the single file. binary.test.ts runs it. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { Page } from 'playwright-core';
import { launchBrowser } from '../support/browser.ts';
import { ConsolePage } from '../support/console-page.ts';
import { socketsDirectory } from '../support/container-sockets.ts';
import { Daemon } from '../support/daemon.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { RUNS_LONG } from '../support/long.ts';
import { run, tryRun } from '../support/run.ts';
import { Swarm } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 90_000;
const ORIGIN = 'http://127.0.0.1:7950';
const MARKUP = '<img src=x onerror=alert(1)>';

export const whyNoConsole = (): string | undefined =>
  whyNoEngine() ?? (existsSync('/usr/bin/chromium') ? undefined : 'this machine lacks chromium');

const release = (script: string): string => `
services:
  web:
    image: busybox:latest
    command: [sh, -c, '${script}']
    network_mode: host
    volumes: ['data:/data']
    stop_grace_period: 100ms
    deploy:
      labels: { note: "${MARKUP}" }
      update_config: { monitor: 3s, failure_action: pause }
      rollback_config: { monitor: 100ms }
volumes:
  data:
`;

/**
 * Three managers in one network namespace. Only `two` has an engine and serves the console; `one` leads at first.
 * CI has only `two`.
 */
async function startCluster(undo: Undo, binary: string) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-console-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  const env = { SKEIN_CONTAINER_SOCKETS: socketsDirectory(undo, 'private') };
  const { name: namespace, prefix, address } = new LabNetwork(undo).namespace();
  run('ip', '-n', namespace, 'route', 'del', 'default');
  const socketOf = (name: string): string => join(directory, `${name}.sock`);
  const tryAt = (name: string, ...words: readonly string[]) =>
    tryRun('env', `SKEIN_SOCKET=${socketOf(name)}`, binary, ...words);
  const skeinAt = async (name: string, ...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await tryAt(name, ...words);
    assert.equal(code, 0, stderr);
    return stdout.trim();
  };
  const daemons = new Map<string, Daemon>();
  const start = async (name: string, ...flags: readonly string[]): Promise<void> => {
    const args = [
      'manager',
      `--hostname=${name}`,
      `--state-dir=${join(directory, name)}`,
      `--listen-remote-api=${address}:${2377 + daemons.size}`,
      `--listen-control-api=${socketOf(name)}`,
      '--publish-addr=none',
      ...flags,
    ];
    const logFile = join(directory, `${name}.log`);
    const daemon = new Daemon({ name, args, env, prefix, binary, logFile, undo });
    daemons.set(name, daemon);
    daemon.start();
    await until(`${name} answers`, WAIT_MS, () => skeinAt(name, 'node', 'ls'));
  };
  const idle = ['--executor=none', '--listen-console=none', `--engine-addr=${socketOf('absent')}`];
  mkdirSync(join(directory, 'docker'));
  const flags = ['--bip=172.31.255.1/24'];
  const [engine] = await Promise.all([
    DockerEngine.start({ directory: join(directory, 'docker'), undo, prefix, flags }),
    RUNS_LONG && start('one', ...idle),
  ]);
  const token = RUNS_LONG && (await skeinAt('one', 'cluster', 'token', 'manager', '--quiet'));
  const joining = token ? [`--join-addr=${address}:2377`, `--join-token=${token}`] : [];
  await start('two', ...joining, `--engine-addr=unix://${engine.socketPath}`);
  if (RUNS_LONG) await start('three', ...joining, ...idle);
  const skein = (...words: readonly string[]): Promise<string> => skeinAt('two', ...words);
  return { prefix, daemons, skein, tryAt, socketOf };
}

async function type(terminal: Page, line: string): Promise<void> {
  await terminal.keyboard.type(`${line}\n`);
}

type Scene = Awaited<ReturnType<typeof startCluster>> & {
  readonly admin: ConsolePage;
  readonly newPage: () => Promise<ConsolePage>;
};

async function deploysAndRollsBack({ admin }: Scene): Promise<void> {
  const good = await admin.deploy('shop', release(`echo "${MARKUP}"; exec sleep 3600`));
  assert.equal(good.outcome, 'Deployed', good.report);
  const broken = await admin.deploy('shop', release('echo cannot reach the database; exit 3'));
  assert.match(broken.outcome, /paused/i, broken.report);
  assert.match(broken.report, /cannot reach the database/);
  await admin.open('Services');
  await admin.problems.getByText('shop_web', { exact: true }).first().waitFor();
  await admin.openService('shop_web');
  await admin.page
    .getByText(/non-zero exit \(3\)/)
    .first()
    .waitFor();
  await admin.act('Roll back');
  await admin.row('shop_web.1').getByText('running', { exact: false }).first().waitFor();
}

async function showsMarkupAsText({ admin }: Scene): Promise<void> {
  await admin.openTab('Labels');
  await admin.page.getByText(MARKUP).waitFor();
  await admin.open('Logs');
  await admin.logLines.getByText(MARKUP).first().waitFor();
  assert.equal(await admin.page.locator('img[src=x]').count(), 0);
}

async function showsReleases({ admin }: Scene): Promise<void> {
  await admin.open('Services');
  await admin.page.getByRole('link', { name: 'shop', exact: true }).click();
  await admin.row('2').getByText('Failed', { exact: true }).waitFor();
  const rollback = admin.page.getByRole('button', { name: 'Roll back to release 2' });
  assert.equal(await rollback.isVisible(), false);
  await admin.row('2').locator('summary').click();
  const dialog = await admin.ask('Roll back to release 2');
  await dialog.getByText('release 2 failed when it was deployed').waitFor();
  await dialog.getByRole('button', { name: 'Cancel' }).click();
  await admin.page.getByRole('link', { name: 'Requests of the stack' }).click();
  await admin.page.getByText('No request matches').waitFor();
}

async function listsVolumes({ admin, socketOf }: Scene): Promise<void> {
  const name = 'shop_data';
  await admin.open('Volumes');
  const row = admin.row(name);
  await row.getByText('Ready').waitFor();
  await row.getByRole('link', { name: 'two', exact: true }).waitFor();
  assert.equal(await row.getByText('Not set up').count(), 2);
  if (!RUNS_LONG) return;
  using swarm = new Swarm(socketOf('two'));
  const { client } = swarm;
  const copies = { count: 1, every: { seconds: 900 } };
  await client.volumes.SetSettings({ name, settings: { copies }, parts: ['copies'] });
  // No other node has an engine.
  await admin.problems.getByText('copy-failed').waitFor();
  await row.getByText('None yet').waitFor();
  await client.volumes.SetSettings({ name, settings: {}, parts: ['copies'] });
  await admin.problems.waitFor({ state: 'detached' });
  await row.getByRole('link', { name: 'shop_web' }).click();
  await admin.page.getByRole('heading', { name: 'shop_web', exact: true }).waitFor();
}

async function typesInTerminals({ admin, newPage, skein }: Scene): Promise<void> {
  const processes = (): Promise<string> => skein('exec', 'shop_web', '--', 'ps');
  const endsWith = async (terminal: Page, hangUp: () => Promise<unknown>): Promise<void> => {
    await type(terminal, 'exec sleep 777');
    await until('sleep runs', WAIT_MS, async () => (await processes()).includes('sleep 777'));
    await hangUp();
    await until('sleep has ended', WAIT_MS, async () => !(await processes()).includes('sleep 777'));
  };
  await admin.openService('shop_web');
  const first = await admin.terminal('shop_web.1');
  // The long stage has more output than one window of the flow control.
  await type(first, `seq ${RUNS_LONG ? 100_000 : 10}; echo $((6 * 7))th`);
  await first.getByText('42th').first().waitFor();
  // Text without key presses, as from dictation.
  await first.keyboard.insertText('echo $((7 * 8))');
  await type(first, 'th');
  await first.getByText('56th').first().waitFor();
  await endsWith(first, () => first.close());
  if (!RUNS_LONG) return;
  const guest = await newPage();
  await guest.logIn(
    ORIGIN,
    await skein('token', 'create', 'guest', '--role=viewer', '--allow=exec', '-q'),
  );
  await guest.openService('shop_web');
  await endsWith(await guest.terminal('shop_web.1'), () => skein('token', 'rm', 'guest'));
  await guest.page.context().close();
}

async function behavesAsTerminal({ admin, skein }: Scene): Promise<void> {
  await admin.openService('shop_web');
  const terminal = await admin.terminal('shop_web.1');
  await type(
    terminal,
    'echo "größe $((6 * 7))" > /data/typed; test -f /.dockerenv && echo in$((1))',
  );
  await terminal.getByText('in1').first().waitFor();
  assert.equal(await skein('exec', 'shop_web', '--', 'cat', '/data/typed'), 'größe 42');
  const columns = async (): Promise<number> => {
    await type(terminal, 'stty size > /data/size');
    return Number((await skein('exec', 'shop_web', '--', 'cat', '/data/size')).split(' ')[1]);
  };
  const wide = await until('the size is known', WAIT_MS, columns);
  await terminal.setViewportSize({ width: 600, height: 400 });
  await until('the terminal is narrower', WAIT_MS, async () => (await columns()) < wide);
  await type(terminal, 'sleep 888');
  await until('sleep runs', WAIT_MS, async () =>
    (await skein('exec', 'shop_web', '--', 'ps')).includes('sleep 888'),
  );
  await terminal.keyboard.press('Control+c');
  await type(terminal, 'exit 7');
  await terminal.getByText('The shell exited with code 7.').waitFor();
  await terminal.close();
}

async function cancelsStuckDeploy({ newPage, skein }: Scene): Promise<void> {
  const user = await newPage();
  await user.page.goto(await skein('console', '--print'));
  const nowhere =
    '{ image: busybox, deploy: { placement: { constraints: [node.hostname==none] } } }';
  const region = await user.plan('stuck', `services: { web: ${nowhere} }`);
  await region.getByText('no node can run stuck_web now').waitFor();
  await region.getByRole('button', { name: 'Deploy', exact: true }).click();
  await region.getByRole('listitem', { name: 'stuck_web' }).waitFor();
  await user.page.reload();
  await user.cancelDeploy();
  assert.deepEqual(user.errors, []);
  await user.page.context().close();
  // It would wait for the deploy's lock.
  await skein('stack', 'rm', 'stuck');
}

async function viewerCannotAct({ newPage, skein }: Scene): Promise<void> {
  const viewer = await newPage();
  const token = await skein('token', 'create', 'viewer', '--role=viewer', '-q');
  await viewer.logIn(ORIGIN, token);
  await viewer.openService('shop_web');
  for (const name of ['Scale', 'Restart', 'Roll back', 'Logs', 'Terminal', 'Deploy']) {
    const controls = viewer.page.locator('a, button').filter({ hasText: name });
    assert.equal(await controls.count(), 0, name);
  }
  assert.deepEqual(viewer.errors, []);
  const statuses = await viewer.page.evaluate(
    (bearer) =>
      Promise.all(
        ['action', 'plan', 'apply', 'cancel', 'ticket', 'logs'].map(async (name) => {
          const init = {
            method: 'POST',
            headers: { authorization: `Bearer ${bearer}` },
            body: '{}',
          };
          return (await fetch(`/console/${name}`, init)).status;
        }),
      ),
    token,
  );
  assert.deepEqual(statuses, [403, 403, 403, 403, 403, 403]);
  await viewer.page.context().close();
}

/** An election on a busy machine may have chosen `two`, which must survive to serve the console. */
async function leaderOtherThanTwo({ daemons, tryAt }: Scene): Promise<string> {
  const leader = async () =>
    /\b(one|two|three)\b.*\bleader\b/.exec((await tryAt('one', 'node', 'ls')).stdout)?.[1];
  const first = await until('there is a leader', WAIT_MS, leader);
  if (first !== 'two') return first;
  using stack = new DisposableStack();
  daemons.get('two')?.freeze();
  stack.defer(() => daemons.get('two')?.thaw());
  return await until('another manager leads', WAIT_MS, async () => {
    const name = await leader();
    return name === 'two' ? undefined : name;
  });
}

async function followsTheLeader(scene: Scene): Promise<void> {
  const { admin, daemons } = scene;
  const leader = await leaderOtherThanTwo(scene);
  await admin.open('Nodes');
  for (const name of daemons.keys()) await admin.row(name).first().waitFor();
  await admin.clusterStatus.getByText(new RegExp(`Leader\\s+${leader}`)).waitFor();
  await daemons.get(leader)?.kill();
  await admin.clusterStatus.getByText(new RegExp(`Leader\\s+(?!${leader})\\w`)).waitFor();
  await admin.openService('shop_web');
  await admin.act('Scale', { Replicas: '2' }, /write to volume shop_data at the same time/);
  await admin.row('shop_web.2').waitFor();
}

export async function consoleScenario(t: TestContext, binary: string): Promise<void> {
  using undo = new Undo();
  const cluster = await startCluster(undo, binary);
  if (RUNS_LONG) {
    const off = await cluster.tryAt('one', 'console');
    assert.deepEqual([off.code, /--listen-console none/.test(off.stderr)], [1, true], off.stderr);
  }
  await using browser = await launchBrowser(undo, cluster.prefix);
  const newPage = async (): Promise<ConsolePage> => {
    const context = await browser.newContext();
    context.setDefaultTimeout(WAIT_MS);
    return new ConsolePage(await context.newPage());
  };
  const admin = await newPage();
  let loads = 0;
  admin.page.on('load', () => (loads += 1));
  await admin.page.goto(await cluster.skein('console', '--print'));
  await admin.clusterStatus.waitFor();
  assert.doesNotMatch(admin.page.url(), /code=/);
  const scene = { ...cluster, admin, newPage };
  let hasFailed = false;
  for (const [title, step] of [
    ['a broken release shows its reason and is rolled back', deploysAndRollsBack],
    ['markup in a label and a log line stays text', showsMarkupAsText],
    ['a stack shows its releases, the plan of a rollback and its requests', showsReleases],
    ['a volume shows its node and what protects it', listsVolumes],
    ['a terminal runs commands, and ends with its tab or its token', typesInTerminals],
    ...(RUNS_LONG
      ? ([
          ["a container's terminal has its size, Ctrl-C and an exit code", behavesAsTerminal],
          ['a stuck deploy is announced, found after a reload, and cancelled', cancelsStuckDeploy],
          ["a viewer's token can do none of the actions", viewerCannotAct],
          ["the killed leader's successor appears without a reload", followsTheLeader],
        ] as const)
      : []),
  ] as const) {
    if (hasFailed) return;
    await t.test(title, () =>
      step(scene).catch(async (error: unknown) => {
        hasFailed = true;
        const shown = await admin.page.locator('body').innerText();
        throw new Error(`the page shows:\n${shown}\n${admin.errors.join('\n')}`, { cause: error });
      }),
    );
  }
  assert.deepEqual([loads, admin.errors], [1, []]);
}
