/** The README's Compose file on one node: releases that fail while a client uses the site, and one-off commands. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { testCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import { Daemon } from '../support/daemon.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { HttpsClient, type Site } from '../support/https-client.ts';
import { imagesDirectory, whyNoImages } from '../support/images.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { missingCommands } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { Swarm } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 120_000;
const HOST = 'shop.example.com';
const README_FILE =
  /^# compose\.yaml\n[^`]+/m.exec(readFileSync('README.md', 'utf8'))?.[0] ?? assert.fail();
/** Only so that a test does not take the default five minutes. */
const SHORT_TIMEOUT = '      start_timeout: 8s\n';
const WITH_VOLUME = `    volumes: [data:/data]
    environment: [WORD=stored]
volumes: { data: {} }
`;
const SERVER = `
  process.on('SIGTERM', () => process.exit());
  const server = require('node:http').createServer(({ url }, response) =>
    url === '/events' ? response.write(': open\\n\\n') : response.end('ok'));
`;

const missing = missingCommands('dockerd', 'docker', 'ip');
const needs = process.getuid?.() === 0 ? missing : ['root', ...missing];
const skip =
  needs.length > 0 ? `needs ${needs.join(', ')}` : (whyNoEngine() ?? whyNoImages() ?? false);

describe("the README's file", { skip }, () => {
  const undo = new Undo();
  let directory = '';
  let engine: DockerEngine;
  let node: Daemon;
  let swarm: Swarm;
  let site: Site;

  const write = (name: string, content: string): void =>
    writeFileSync(join(directory, 'shop', name), content);

  function start(...args: readonly string[]) {
    const env = [
      `SKEIN_SOCKET=${directory}/control.sock`,
      `DOCKER_HOST=unix://${engine.socketPath}`,
      `HOME=${directory}`,
    ];
    const child = spawn('env', [...env, ...skeinCommand(), ...args], {
      cwd: join(directory, 'shop'),
    });
    undo.add('end the command', () => child.kill());
    const [stderr, exited] = [text(child.stderr), once(child, 'exit')];
    const result = async () => ({
      stdout: await text(child.stdout),
      stderr: await stderr,
      code: (await exited)[0],
    });
    return { child, result };
  }

  const skein = (...args: readonly string[]) => start(...args).result();

  function deploy(program: string, more = '', flags: readonly string[] = []) {
    write('app.js', SERVER + program);
    write('compose.yaml', README_FILE + more);
    return skein('stack', 'deploy', ...flags, '-c', 'compose.yaml', 'shop');
  }

  /** Deploys while a client holds an event stream and sends requests, none of which may fail. */
  async function deployInUse(program: string, more?: string, flags?: readonly string[]) {
    using client = new HttpsClient(site, 'HTTP/2');
    const stream = client.open('/events');
    stream.upload.end();
    let isCut = false;
    (await stream.response).body
      .on('error', () => (isCut = true))
      .on('close', () => (isCut = true))
      .resume();
    const deployed = deploy(program, more, flags);
    const answers = [];
    while ((await Promise.race([deployed, sleep(100)])) === undefined) {
      answers.push(client.fetch('/').then((response) => response.text, String));
    }
    const result = await deployed;
    assert.deepEqual([...new Set(await Promise.all(answers))], ['ok'], result.stderr);
    return { ...result, isCut };
  }

  const noRunIsLeft = () =>
    until('the runs are removed', WAIT_MS, async () => {
      const { services } = await swarm.control.ListServices({});
      return (
        services.length === 1 && (await engine.docker('ps', '-aq', '--filter=name=-run-')) === ''
      );
    });

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'skein-deploys-'));
    undo.add('remove the files', () => rmSync(directory, { recursive: true }));
    for (const name of ['engine', 'shop']) mkdirSync(join(directory, name));
    const { prefix, address } = new LabNetwork(undo).namespace();
    engine = await DockerEngine.start({
      directory: join(directory, 'engine'),
      undo,
      prefix,
      flags: ['--bip=172.31.255.1/24'],
    });
    const args = [
      'manager',
      `--state-dir=${directory}/state`,
      `--listen-remote-api=${address}:2377`,
      `--listen-control-api=${directory}/control.sock`,
      `--listen-https=${address}:443`,
      `--engine-addr=unix://${engine.socketPath}`,
      '--hostname=one',
    ];
    node = new Daemon({
      name: 'one',
      prefix: [...prefix, 'env', 'SKEIN_DEFAULT_ACME=0'],
      args,
      logFile: join(directory, 'one.log'),
      undo,
    });
    node.start();
    await engine.docker('load', `--input=${join(imagesDirectory(), 'node.tar')}`);
    swarm = new Swarm(join(directory, 'control.sock'));
    undo.add('close the client', () => swarm[Symbol.dispose]());
    await swarm.readyNode('one', WAIT_MS);
    const { certificatePem, keyPem, rootPem } = await (
      await testCluster()
    ).member(HOST, Role.WORKER);
    site = { host: HOST, address, port: 443, ca: rootPem };
    write('cert.pem', certificatePem);
    write('key.pem', keyPem);
    const added = await skein('cert', 'add', 'shop', '--cert=cert.pem', '--key=key.pem');
    assert.equal(added.code, 0, added.stderr);
    write('Dockerfile', 'FROM node:26-alpine\nCMD ["node", "/app.js"]\nCOPY app.js /\n');
    const first = await deploy('server.listen(8000)');
    assert.equal(first.stdout, `https://${HOST}\n`, first.stderr);
  });

  after(() => undo[Symbol.dispose]());

  test('[SVC70] a good release fails no request', async () => {
    const { code, stderr } = await deployInUse('setTimeout(() => server.listen(8000), 1000)');
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stderr, /Warning: shop_web/);
  });

  for (const [what, program, more, reason] of [
    ['exits at its start', "require('expres')", '', /Cannot find module 'expres'/],
    [
      'exits after three seconds',
      'server.listen(8000); setTimeout(() => process.exit(3), 3000)',
      '',
      /non-zero exit \(3\)/,
    ],
    [
      'listens on loopback',
      "server.listen(8000, '127.0.0.1')",
      SHORT_TIMEOUT,
      /start timeout.* 127\.0\.0\.1:8000 only/,
    ],
    [
      'never listens',
      'setInterval(() => {}, 1000)',
      SHORT_TIMEOUT,
      /starting: waiting for port 8000.*no port/,
    ],
  ] as const) {
    test(`[SVC70] [DOC95] a release that ${what} is rolled back, and fails no request`, async () => {
      // Only --verbose has the states of the task.
      const flags = what === 'never listens' ? ['--verbose'] : [];
      const { code, stdout, stderr, isCut } = await deployInUse(program, more, flags);
      assert.deepEqual([code, stdout, isCut], [5, '', false], stderr);
      assert.match(stderr, reason);
    });
  }

  test('[EDG60] with a volume the old task stops first, and an event stream fails no request', async () => {
    const { code, stderr, isCut } = await deployInUse('server.listen(8000)', WITH_VOLUME);
    assert.deepEqual([code, isCut], [0, true], stderr);
  });

  test('[RUN3] a slow reader gets all output', async () => {
    const { child, result } = start('run', 'web', '--', 'head', '-c', '4000000', '/dev/zero');
    await once(child.stdout, 'readable');
    await sleep(3000);
    const { code, stdout, stderr } = await result();
    assert.deepEqual([code, stdout.length], [0, 4_000_000], stderr);
  });

  test('[RUN1] --build runs the working tree, here in a terminal', async () => {
    write(
      'app.js',
      "require('node:fs').writeFileSync('/data/file', ''); console.log(`${process.stdout.isTTY}`)",
    );
    const { code, stdout, stderr } = await skein('run', '--build', '--write-volumes', '-t', 'web');
    assert.deepEqual([code, stdout], [0, 'true\r\n'], stderr);
  });

  test('[RUN3] [RUN4] only a detached run outlives its client and a restart of its node', async () => {
    const waits = ['web', '--', 'sh', '-c', 'trap "exit 0" TERM; echo begun; sleep 900 & wait'];
    const name = (await skein('run', '--detach', ...waits)).stdout.trim();
    const running = () => engine.docker('ps', '--format={{.Names}}', '--filter=name=-run-');
    const detached = await running();
    assert.ok(detached.startsWith(`${name}.`), detached);
    const removeRun = async (): Promise<unknown> => {
      const { services } = await swarm.control.ListServices({
        filters: { namePrefixes: ['shop_web-run-'] },
      });
      return swarm.control.RemoveService({
        serviceId: services.find(({ spec }) => spec.annotations.name !== name)?.id ?? '',
      });
    };
    for (const end of [removeRun, undefined, () => node.kill().then(() => node.start())]) {
      const { child, result } = start('run', ...waits);
      await once(child.stdout, 'readable');
      const ended = result();
      await (end?.() ?? child.kill('SIGKILL'));
      assert.equal((await ended).code, end === undefined ? null : 125);
      await until('the command is stopped', WAIT_MS, async () => (await running()) === detached);
    }
    await engine.docker('stop', detached);
    await noRunIsLeft();
    assert.match((await skein('logs', name)).stdout, /begun/);
  });

  test('[DOC96] a release that accepts connections and does not speak HTTP is rolled back', async () => {
    const { code, stdout, stderr } = await deploy(
      "server.on('connection', (socket) => socket.destroy()).listen(8000)",
      SHORT_TIMEOUT + WITH_VOLUME,
    );
    assert.deepEqual([code, stdout], [5, ''], stderr);
    assert.match(stderr, /start timeout: port 8000 replied to no HTTP request/);
  });

  test("[EDG61] a release that drops only the proxy's requests is rolled back", async () => {
    const { code, stdout, stderr } = await deploy(
      `server.prependListener('request', ({ headers, socket }) => headers['x-forwarded-host'] && socket.destroy());
       server.listen(8000)`,
      WITH_VOLUME,
    );
    assert.deepEqual([code, stdout], [5, ''], stderr);
    assert.match(stderr, /shop\.example\.com got 50[23] from the proxy on node one/);
  });
});
