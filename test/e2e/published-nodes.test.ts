/**
 * Three Skein nodes, each with a network of its own: every one answers every published port, wherever the
 * tasks are. One that restarts loses no request, and one that loses its power takes only those connections
 * with it that went through it.
 */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../support/daemon.ts';
import type { Namespace } from '../support/lab-network.ts';
import { Lab } from '../support/lab.ts';
import { killMarked } from '../support/programs.ts';
import { missingCommands, run } from '../support/run.ts';
import { removeTraces } from '../support/traces.ts';
import { until } from '../support/until.ts';
import { Asker, answers, lossText, WEB_PROGRAM } from '../support/web.ts';

const TIMEOUT_MS = 90_000;
const PORT = 8080;
/** In the environment of every task, by which they are found at the end. */
const MARK = `SKEIN_TEST_NODES=${process.pid}`;
const NAMES = ['one', 'two', 'three'] as const;

/** Responds on TCP, and echoes on UDP. */
const TCP_AND_UDP = `
  const reply = (client) => client.on('error', () => {}).once('data', () => client.end('HTTP/1.0 200 OK\\r\\n\\r\\nok'));
  require('node:net').createServer(reply).listen(process.env.SKEIN_PORT_80);
  const udp = require('node:dgram').createSocket('udp4', (data, from) => udp.send(data, from.port, from.address));
  udp.bind(process.env.SKEIN_PORT_53);
`;

const bothAnswer = ({ answers: seen }: Asker): boolean =>
  (seen.get('one') ?? 0) > 50 && (seen.get('two') ?? 0) > 50;

function whyNoNodes(): string | false {
  if (process.getuid?.() !== 0) return 'network namespaces need root';
  const missing = missingCommands('ip', 'nsenter', 'nft');
  return missing.length > 0 && `this machine lacks ${missing.join(', ')}`;
}

describe('published ports of three nodes', { skip: whyNoNodes() }, () => {
  let lab: Lab;
  const hosts = new Map<string, Namespace>();
  const daemons = new Map<string, Daemon>();
  const nodeIds: string[] = [];
  const urlOf = (name: string): string => `http://${hosts.get(name)?.address}:${PORT}/`;

  before(async () => {
    lab = new Lab();
    await lab.startManager();
    for (const name of NAMES) {
      const namespace = lab.network.namespace();
      hosts.set(name, namespace);
      daemons.set(name, await lab.startWorkerIn(namespace.prefix, name, '--executor=process'));
    }
    for (const name of NAMES) nodeIds.push((await lab.swarm.readyNode(name, TIMEOUT_MS)).id);
  });
  after(() => {
    lab[Symbol.dispose]();
    // Tasks outlive their workers.
    killMarked(MARK);
    nodeIds.forEach(removeTraces);
  });

  describe('with the only task of a service on the third', () => {
    const [TCP_PORT, UDP_PORT] = [8081, 5353];
    let three: Namespace;
    let daemon: Daemon;
    const onlyUrl = (name: string): string => `http://${hosts.get(name)?.address}:${TCP_PORT}/`;

    before(async () => {
      three = hosts.get('three') ?? assert.fail();
      daemon = daemons.get('three') ?? assert.fail();
      const value = { image: 'none', command: [process.execPath, '-e', TCP_AND_UDP], env: [MARK] };
      const service = await lab.swarm.createService({
        annotations: { name: 'only' },
        task: {
          runtime: { case: 'container', value },
          placement: { constraints: ['node.hostname==three'] },
        },
        mode: { case: 'replicated', value: { replicas: 1n } },
        endpoint: {
          ports: [
            { targetPort: 80, publishedPort: TCP_PORT },
            { targetPort: 53, publishedPort: UDP_PORT, protocol: 1 },
          ],
        },
      });
      await lab.swarm.running(service, 1, TIMEOUT_MS);
      for (const name of NAMES) await answers(onlyUrl(name), TIMEOUT_MS);
    });

    test('[MSH15] a UDP reply comes from the address that was asked, also one that is added later', async () => {
      const floating = three.address.replace(/\d+$/, '100');
      run('ip', '-n', three.name, 'addr', 'add', `${floating}/24`, 'dev', 'eth0');
      await using client = createSocket('udp4');
      for (const address of [three.address, floating]) {
        await until(`a reply from ${address}`, TIMEOUT_MS, async () => {
          client.send('x', UDP_PORT, address);
          const [, from] = await once(client, 'message', { signal: AbortSignal.timeout(1000) });
          return from.address === address;
        });
      }
    });

    test('[TRF1] a restart loses no request, neither at that node nor through another', async () => {
      await using direct = new Asker(onlyUrl('three'), 20);
      await using proxied = new Asker(onlyUrl('one'), 20);
      await until('both are answered', TIMEOUT_MS, () => direct.asked > 3 && proxied.asked > 3);
      assert.equal((await daemon.stop()).code, 0);
      daemon.start();
      await answers(onlyUrl('three'), TIMEOUT_MS);
      await Promise.all([direct.stop(), proxied.stop()]);
      assert.equal(lossText([...direct.lost, ...proxied.lost]), '');
      await lab.swarm.readyNode('three', TIMEOUT_MS);
    });
  });

  test('each node answers, and a node that loses power costs only the requests in flight through it', async () => {
    const service = await lab.swarm.createService({
      annotations: { name: 'web' },
      task: {
        runtime: {
          case: 'container',
          value: {
            image: 'none',
            command: [process.execPath, '-e', WEB_PROGRAM],
            env: ['WHO={{.Node.Hostname}}', MARK],
          },
        },
        placement: { constraints: ['node.hostname!=three'], maxReplicas: 1 },
      },
      mode: { case: 'replicated', value: { replicas: 2n } },
      endpoint: { ports: [{ targetPort: 80, publishedPort: PORT }] },
    });
    await lab.swarm.running(service, 2, TIMEOUT_MS);
    for (const name of NAMES) await answers(urlOf(name), TIMEOUT_MS);

    await using one = new Asker(urlOf('one'), 100);
    await using three = new Asker(urlOf('three'), 100);
    const askers = [one, three];
    await until('both tasks answer at both nodes', TIMEOUT_MS, () => askers.every(bothAnswer));
    hosts.get('two')?.unplug();
    const goneMs = performance.now();
    const then = askers.map(({ answers: seen }) => seen.get('one') ?? 0);
    await until('the other task answers on', TIMEOUT_MS, () =>
      askers.every(({ answers: seen }, at) => (seen.get('one') ?? 0) > (then[at] ?? 0) + 800),
    );
    for (const asker of askers) {
      await asker.stop();
      assert.equal(lossText(asker.lost, goneMs), '', `of ${asker.asked}, since ${goneMs}`);
      assert.ok(asker.lost.length < 50, 'it had few in hand');
    }
  });

  test('[TRF8] Ctrl-C closes the ports', async () => {
    const daemon = daemons.get('three') ?? assert.fail();
    const namespace = hosts.get('three')?.name ?? '';
    const ports = (): string => run('ip', 'netns', 'exec', namespace, 'ss', '-Hltn');
    assert.match(ports(), /:8080 /);
    daemon.signal('SIGINT');
    await daemon.ended;
    assert.doesNotMatch(ports(), /:8080 /);
  });
});
