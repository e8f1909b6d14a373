/** A manager with 512 MiB keeps working while another host loads each of its listeners with ten times its limit. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { TIMEOUT_MS } from '../support/cluster.ts';
import { Daemon } from '../support/daemon.ts';
import { HttpsClient, VERSIONS } from '../support/https-client.ts';
import { LabNetwork, type Namespace } from '../support/lab-network.ts';
import { LOADS, NODE_BYTES, SITE } from '../support/loads.ts';
import { MemoryCgroup } from '../support/memory-cgroup.ts';
import { missingCommands, tryRun } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { removeTraces } from '../support/traces.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { Channel } from '../../src/main/cluster/rpc/client.ts';

const skip =
  (process.getuid?.() !== 0 || missingCommands('ip', 'nsenter').length > 0) &&
  'needs root, ip and nsenter';

const PROGRAM = `
  const chunk = Buffer.alloc(1 << 16);
  const pour = (to) => {
    const write = () => { while (to.write(chunk)); };
    to.on('drain', write).on('error', () => to.destroy());
    write();
  };
  require('node:http').createServer(({ url }, response) => {
    if (url === '/endless') pour(response);
    else if (url === '/stalled') response.flushHeaders();
    else response.end('home');
  }).on('upgrade', (request, socket) => {
    socket.write('HTTP/1.1 101 OK\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\n\\r\\n');
    pour(socket);
  }).listen({ port: process.env.PORT, host: '127.0.0.1', backlog: 4096 });
`;

type Host = { readonly address: string; readonly cgroup: MemoryCgroup; readonly daemon: Daemon };

describe('a manager with 512 MiB', { skip }, () => {
  const undo = new Undo();
  const hosts: Host[] = [];
  let directory: string;
  let network: LabNetwork;
  let source: Namespace;
  let ca: string;

  async function skein(...args: readonly string[]): Promise<string> {
    const socket = `SKEIN_SOCKET=${join(directory, 'manager.sock')}`;
    const { code, stdout, stderr } = await tryRun('env', socket, ...skeinCommand(), ...args);
    if (args[0] !== 'problems') assert.equal(code, 0, stderr);
    return stdout;
  }

  function start(role: string, flags: (address: string) => readonly string[]): Host {
    const { address, prefix } = network.namespace();
    const cgroup = new MemoryCgroup(role, NODE_BYTES, undo);
    const daemon = new Daemon({
      name: role,
      prefix: [...cgroup.prefix, ...prefix],
      args: [
        role,
        `--state-dir=${join(directory, role)}`,
        `--hostname=${role}`,
        '--executor=process',
        ...flags(address),
      ],
      logFile: join(directory, `${role}.log`),
      undo,
    });
    daemon.start();
    hosts.push({ address, cgroup, daemon });
    return { address, cgroup, daemon };
  }

  /** On new connections, and from another address than the load. */
  async function visit({ address }: Host): Promise<true> {
    for (const version of VERSIONS) {
      using client = new HttpsClient({ host: SITE.host, address, port: 443, ca }, version);
      assert.equal((await client.fetch('/')).text, 'home');
    }
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
    get({ host: address, port: SITE.published, agent: false }, resolve).on('error', reject);
    assert.equal(await text(await promise), 'home');
    return true;
  }

  /** The first call of a join. */
  async function askForRoot(): Promise<void> {
    using channel = new Channel({ to: 'anyone', address: `${hosts[0]?.address}:2377` });
    assert.ok((await channel.service('CA').GetRootCACertificate({})).certificate.length > 0);
  }

  before(async () => {
    const nodeIds: string[] = [];
    directory = mkdtempSync(join(tmpdir(), 'skein-e2e-'));
    undo.add('remove the files', () => rmSync(directory, { recursive: true }));
    undo.add('remove what nodes keep elsewhere', () => nodeIds.forEach(removeTraces));
    network = new LabNetwork(undo);
    source = network.namespace();
    const manager = start('manager', (address) => [
      `--listen-remote-api=${address}:2377`,
      `--listen-console=${address}:7950`,
    ]);
    nodeIds.push(
      (await until('the manager answers', TIMEOUT_MS, () => skein('node', 'ls', '-q'))).trim(),
    );
    const routes = [`--route=${SITE.host}:3000`, `--route=${SITE.host}/plain:3000,tls=off`];
    // Like a container, the task gets a cgroup of its own.
    const command = [process.execPath, '-e', PROGRAM];
    await skein(
      'service',
      'create',
      '--name=site',
      `--publish=${SITE.published}:3000`,
      ...routes,
      'none',
      ...command,
    );
    ca = await skein('cert', 'root');
    const token = (await skein('cluster', 'token', 'worker', '-q')).trim();
    start('worker', () => [`--join-addr=${manager.address}:2377`, `--join-token=${token}`]);
    for (const host of hosts) await until('the site answers', TIMEOUT_MS, () => visit(host));
    nodeIds.push(...(await skein('node', 'ls', '-q')).trim().split('\n'));
  });
  after(() => undo[Symbol.dispose]());

  for (const [index, { name, limit, problem, isForwarded }] of LOADS.entries()) {
    test(`[EDG20] [EDG21] [MSH35] works during ${10 * limit} ${name}`, async (t) => {
      const target = hosts[isForwarded === true ? 1 : 0] ?? assert.fail();
      let peakBytes = 0;
      using _ = setInterval(() => {
        peakBytes = Math.max(
          peakBytes,
          ...hosts.map(({ cgroup }) => cgroup.anonymousBytes + cgroup.socketBytes),
        );
      }, 50);
      const program = join(import.meta.dirname, '../support/loads.ts');
      const load = spawn(
        'env',
        [...source.prefix, process.execPath, program, `${index}`, target.address],
        { stdio: ['pipe', 'pipe', 'inherit'] },
      );
      const exited = once(load, 'exit');
      t.after(async () => {
        load.kill();
        await exited;
        t.diagnostic(`at most ${peakBytes >> 20} MiB, with socket buffers`);
        if (!t.passed) for (const { daemon } of hosts) t.diagnostic(daemon.tail());
      });
      const opened = Promise.race([once(load.stdout, 'data'), exited]);
      while ((await Promise.race([opened, sleep(1000)])) === undefined)
        await Promise.all([visit(target), askForRoot()]);
      assert.equal(load.exitCode, null);
      assert.match(await skein('node', 'ls'), /manager +ready/i);
      await visit(target);
      if (problem !== undefined) {
        await until(`the problem ${problem}`, TIMEOUT_MS, async () =>
          (await skein('problems', '--format=json')).includes(`"${problem}"`),
        );
      }
      for (const { cgroup, daemon } of hosts) assert.ok(cgroup.kills === 0 && daemon.isRunning);
      assert.ok(peakBytes < NODE_BYTES);
    });
  }
});
