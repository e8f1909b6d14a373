/** Virtual IPs in the real kernel: two hosts, each with a Docker Engine and a Skein worker, on an internal network. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Service } from '../../src/shared/wire/gen/objects.ts';
import { EndpointSpecResolutionMode } from '../../src/shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import type { Daemon } from '../support/daemon.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import type { Namespace } from '../support/lab-network.ts';
import { Lab } from '../support/lab.ts';
import { run } from '../support/run.ts';
import { containerOf } from '../support/swarm.ts';
import { until } from '../support/until.ts';
import { NODE_MOUNTS } from '../support/web.ts';

const TIMEOUT_MS = 120_000;

/** Answers TCP and UDP on port 80 with the name of its node. Port 81 then keeps the connection. */
const SERVER = `
  const { NODE } = process.env;
  require('node:net').createServer((client) => client.on('error', () => {}).end(NODE)).listen(80);
  require('node:net').createServer((client) => client.on('error', () => {}).resume().write(NODE)).listen(81);
  const udp = require('node:dgram').createSocket('udp4').bind(80);
  udp.on('message', (_, { port, address }) => udp.send(NODE, port, address));
  process.on('SIGTERM', () => process.exit());
`;

/** Arguments: protocol, address and source ports. Prints one answer for each port. */
const CLIENT = `
  const { once } = require('node:events');
  const [protocol, host, ...ports] = process.argv.slice(1);
  const tcp = () => once(require('node:net').connect(80, host), 'data');
  const udp = (port) => {
    const socket = require('node:dgram').createSocket('udp4').bind(Number(port));
    socket.connect(80, host, () => socket.send('?'));
    return once(socket, 'message');
  };
  setTimeout(() => process.exit(1), 10000);
  (async () => {
    for (const port of ports) console.log(String((await (protocol === 'tcp' ? tcp : udp)(port))[0]));
    process.exit(0);
  })();
`;

/** Waits for more from the task on host b, and prints the error that ends the connection. */
const LASTING_CLIENT = `
  (function open() {
    const socket = require('node:net').connect(81, process.argv[1]);
    socket.on('error', ({ code }) => (console.log(code), process.exit()));
    socket.once('data', (node) => {
      if (String(node) !== 'b') return socket.destroy(), open();
      console.log('open');
    });
  })();
`;

type Host = { engine: DockerEngine; namespace: Namespace; worker: Daemon };

const inNamespace = ({ namespace }: Host, ...command: readonly string[]): string =>
  run('nsenter', ...namespace.prefix.slice(1), ...command);

const tables = (host: Host): string[] =>
  inNamespace(host, 'nft', 'list', 'tables').match(/skein_vip_\w+\b(?<!_dns)/g) ?? [];

describe('virtual IPs', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;
  let a: Host;
  let b: Host;
  let web: Service;
  let client: Service;
  let virtualIp: string;
  /** Containers on host a. */
  const containers = { web: '', client: '' };

  async function startHost(name: string, manager: Promise<void>): Promise<Host> {
    const [{ engine, namespace }] = await Promise.all([lab.startEngine(name), manager]);
    const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
    const worker = await lab.startWorkerIn(namespace.prefix, name, ...flags, '--publish-addr=none');
    await lab.swarm.readyNode(name, TIMEOUT_MS);
    return { engine, namespace, worker };
  }

  before(async () => {
    lab = new Lab();
    const manager = lab.startManager();
    [a, b] = await Promise.all([startHost('a', manager), startHost('b', manager)]);
    const { swarm } = lab;
    const { network } = await swarm.control.CreateNetwork({
      spec: { annotations: { name: 'back' }, internal: true },
    });
    const value = {
      image: 'busybox:latest',
      command: ['/node', '-e', SERVER],
      env: ['NODE={{.Node.Hostname}}'],
      mounts: NODE_MOUNTS,
    };
    const task = {
      runtime: { case: 'container', value },
      networks: [{ target: network?.id ?? '', aliases: [] }],
    } as const;
    web = await swarm.createService({
      annotations: { name: 'web' },
      task,
      mode: { case: 'global', value: {} },
    });
    client = await swarm.createService({
      annotations: { name: 'client' },
      task: { ...task, placement: { constraints: ['node.hostname==a'] } },
      mode: { case: 'replicated', value: { replicas: 1n } },
      endpoint: { mode: EndpointSpecResolutionMode.DNSRR },
    });
    const [clientTask = assert.fail()] = await swarm.running(client, 1, TIMEOUT_MS);
    const webTasks = await swarm.running(web, 2, TIMEOUT_MS);
    const local = webTasks.find(({ nodeId }) => nodeId === clientTask.nodeId) ?? assert.fail();
    containers.client = containerOf(clientTask);
    containers.web = containerOf(local);
    virtualIp = local.endpoint?.virtualIps[0]?.addr.split('/')[0] ?? assert.fail();
  });
  after(() => lab[Symbol.dispose]());

  async function ask(from: string, protocol: string, ...ports: number[]): Promise<string[]> {
    const args = [protocol, virtualIp, ...ports.map(String)];
    return (await a.engine.inside(from, '/node', '-e', CLIENT, ...args)).split('\n');
  }

  const nodesReached = async (from: string, protocol: string): Promise<string> =>
    [...new Set(await ask(from, protocol, 0, 0, 0, 0))].toSorted().join(' ');

  const reachesBoth = (from: string, protocol: string): Promise<boolean> =>
    until(`${protocol} reaches both tasks`, TIMEOUT_MS, async () => {
      return (await nodesReached(from, protocol)) === 'a b';
    });

  async function resolve(name: string): Promise<string[]> {
    const output = await a.engine.inside(containers.client, 'nslookup', '-type=a', name);
    const answer = output.slice(output.indexOf('Name:'));
    return Array.from(
      answer.matchAll(/^Address: (\S+)/gm),
      ([, address = '']) => address,
    ).toSorted();
  }

  async function addressesOf(service: Service): Promise<string[]> {
    const tasks = await lab.swarm.tasks(service);
    return tasks.map(({ networks }) => networks[0]?.addresses[0]?.split('/')[0] ?? '').toSorted();
  }

  test('TCP and UDP reach the tasks of both hosts, also from one of those tasks', async () => {
    for (const from of [containers.client, containers.web]) {
      for (const protocol of ['tcp', 'udp']) await reachesBoth(from, protocol);
    }
    await a.engine.inside(containers.client, 'ping', '-c1', '-W10', virtualIp);
  });

  test('NAME resolves to the virtual IP, and tasks.NAME and dnsrr to the tasks', async () => {
    assert.deepEqual(await resolve('web'), [virtualIp]);
    assert.deepEqual(await resolve('tasks.web'), await addressesOf(web));
    assert.deepEqual(await resolve('client'), await addressesOf(client));
  });

  test('the rules come back after a firewall reload has deleted them', async () => {
    const [table = assert.fail('there is no table')] = tables(a);
    inNamespace(a, 'nft', 'delete', 'table', 'ip', table);
    await until('the table is back', TIMEOUT_MS, async () => tables(a).length === 1);
    assert.equal(await nodesReached(containers.client, 'tcp'), 'a b');
  });

  const resolvesWeb = (): Promise<boolean> =>
    until('the name resolves', TIMEOUT_MS, async () => (await resolve('web'))[0] === virtualIp);

  test('[NAM10] names resolve while the worker hangs', async () => {
    a.worker.signal('SIGSTOP');
    await resolvesWeb().finally(() => a.worker.thaw());
  });

  test('[NAM10] [NAM11] the virtual IP and its name work while the worker is dead, and after it starts without a manager', async () => {
    await lab.endManager('SIGTERM');
    await a.worker.stop();
    assert.equal(await nodesReached(containers.client, 'tcp'), 'a b');
    await resolvesWeb();
    // The traffic process would hide whether a new one answers from the state directory.
    await a.worker.kill();
    a.worker.start();
    await until('the worker answers DNS', TIMEOUT_MS, async () => {
      return (await resolve('web'))[0] === virtualIp;
    });
    assert.equal(await nodesReached(containers.client, 'tcp'), 'a b');
    await lab.startManager();
  });

  const inClient = (...command: string[]) => a.engine.inside(containers.client, ...command);
  const prints = (text: string) =>
    until(text, TIMEOUT_MS, async () => (await inClient('cat', '/out')).includes(text));

  async function waitOnHostB(): Promise<void> {
    await inClient('sh', '-c', ': >/out; /node -e "$0" $1 >/out 2>&1 &', LASTING_CLIENT, virtualIp);
    await prints('open');
  }

  test('[VIP9] a waiting connection outlasts restarts of Skein, and is reset when its host dies', async () => {
    await waitOnHostB();
    for (const [name, { worker }] of Object.entries({ a, b })) {
      await worker.stop();
      worker.start();
      await lab.swarm.readyNode(name, TIMEOUT_MS);
    }
    await lab.endManager('SIGTERM');
    await lab.startManager();
    for (const name of ['a', 'b']) await lab.swarm.readyNode(name, TIMEOUT_MS);
    await reachesBoth(containers.client, 'tcp');
    assert.equal(await inClient('cat', '/out'), 'open');
    b.namespace.unplug();
    await prints('ECONNABORTED').finally(b.namespace.plugIn);
    await reachesBoth(containers.client, 'tcp');
  });

  test("[VIP11] a waiting connection is reset if its host dies while the client's worker is stopped", async () => {
    await waitOnHostB();
    const { id } = await lab.swarm.readyNode('b', TIMEOUT_MS);
    await a.worker.stop();
    b.namespace.unplug();
    try {
      await lab.swarm.nodeIs(id, NodeStatusState.DOWN, TIMEOUT_MS);
      a.worker.start();
      await prints('ECONNABORTED');
    } finally {
      b.namespace.plugIn();
    }
    await reachesBoth(containers.client, 'tcp');
  });

  test('a UDP flow moves when its task stops, and the host without tasks removes its rules', async () => {
    // The restarted worker rewrites its table when it reconnects, which restarts the round robin.
    let nextPort = 5001;
    const ports = await until('one new flow reaches each host', TIMEOUT_MS, async () => {
      const pair = [nextPort++, nextPort++];
      return (await ask(containers.client, 'udp', ...pair)).toSorted().join(' ') === 'a b' && pair;
    });
    const update = ['service', 'update', '--detach', '--constraint-add=node.hostname==a', 'web'];
    assert.equal((await lab.skein(...update)).code, 0);
    await until('host b has no rules', TIMEOUT_MS, async () => tables(b).length === 0);
    assert.doesNotMatch(inNamespace(b, 'ip', '-o', 'address'), new RegExp(` ${virtualIp}/`));
    assert.equal(inNamespace(b, 'ip', 'xfrm', 'policy').trim(), '');
    await until(
      'host b has no DNS socket',
      TIMEOUT_MS,
      async () => inNamespace(b, 'ss', '-Huln', 'sport = 53 or sport = 253').trim() === '',
    );
    await until('both flows reach host a', TIMEOUT_MS, async () => {
      // Each attempt refreshes the conntrack entries, so they never expire by themselves.
      return (await ask(containers.client, 'udp', ...ports)).join(' ') === 'a a';
    });
  });

  test("[DOC90] Docker's lost firewall rules are a problem until it restarts", async () => {
    const isListed = async (): Promise<boolean> =>
      (await lab.skein('problems')).stdout.includes('restart Docker on a');
    assert.equal(await isListed(), false);
    await a.worker.kill();
    inNamespace(a, 'iptables', '-F');
    a.worker.start();
    await until('the problem is listed', TIMEOUT_MS, isListed);
    await a.engine.restart();
    await lab.swarm.readyNode('a', TIMEOUT_MS);
    await until('the problem is gone', TIMEOUT_MS, async () => !(await isListed()));
  });
});
