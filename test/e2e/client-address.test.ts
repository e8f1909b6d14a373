/** What containers see of the clients of published ports. Host a runs the tasks, and host b only receives connections. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import { after, before, describe, test } from 'node:test';
import { addressLoss } from '../../src/shared/client/client-address.ts';
import { CLIENT_ADDRESS_LABEL } from '../../src/shared/model/networks/client-address.ts';
import { DEFAULTS_LABEL } from '../../src/shared/model/compose-defaults.ts';
import type { Service } from '../../src/shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../src/shared/wire/gen/specs.ts';
import { PortConfigProtocol, UpdateConfigUpdateOrder } from '../../src/shared/wire/gen/types.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import { whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { run } from '../support/run.ts';
import { until } from '../support/until.ts';
import { Asker, lossText, NODE_MOUNTS } from '../support/web.ts';

const TIMEOUT_MS = 180_000;
const PORTS = { tcp: 8080, udp: 8080, http: 8081 };

/**
 * Port 80 answers with the client's address and port, and port 81 with the release and the address.
 *
 * A starved task can get SIGTERM before it has read its connections (MSH4), and `http.close` would reset those.
 * So it first sends itself a request, which queues behind them, and then closes only the listener.
 */
const SERVER = `
  const udp = require('node:dgram').createSocket('udp4').bind(80);
  udp.on('message', (_, { port, address }) => udp.send(address + ':' + port, port, address));
  require('node:net').createServer((client) => client.on('error', () => {}).end(client.remoteAddress + ':' + client.remotePort)).listen(80, '0.0.0.0');
  const http = require('node:http').createServer(({ socket }, response) => response.end(process.env.WHO + ' ' + socket.remoteAddress)).listen(81, '0.0.0.0');
  const close = () => require('node:net').Server.prototype.close.call(http, () => process.exit());
  process.on('SIGTERM', () => require('node:http').get('http://127.0.0.1:81', { agent: false }, (response) => response.resume().on('end', close)));
`;

type Visit = { readonly own: string; readonly seen: string };

async function visitTcp(host: string): Promise<Visit> {
  const socket = connect(PORTS.tcp, host);
  try {
    await once(socket, 'connect');
    const own = `${socket.localAddress}:${socket.localPort}`;
    return { own, seen: String(await once(socket, 'data')) };
  } finally {
    socket.destroy();
  }
}

async function visitUdp(host: string): Promise<Visit> {
  await using socket = createSocket('udp4');
  socket.connect(PORTS.udp, host, () => socket.send('?'));
  const [seen] = await once(socket, 'message', { signal: AbortSignal.timeout(10_000) });
  const { address, port } = socket.address();
  return { own: `${address}:${port}`, seen: String(seen) };
}

describe("the client's address", { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;
  let hosts: readonly string[];
  let service: Service;
  const networks: { target: string }[] = [];

  const specOf = (who: string, labels: Readonly<Record<string, string>>): Init<ServiceSpec> => ({
    annotations: {
      name: 'web',
      labels: { ...labels, [`com.skein.port.${PORTS.http}/tcp`]: 'hold=90s' },
    },
    task: {
      runtime: {
        case: 'container',
        value: {
          image: 'busybox:latest',
          command: ['/node', '-e', SERVER],
          mounts: NODE_MOUNTS,
          env: [`WHO=${who}`],
          stopGracePeriod: { seconds: 90 },
          sysctls: { 'net.ipv4.conf.all.rp_filter': '1' },
        },
      },
      networks,
      placement: { constraints: ['node.hostname==a'] },
    },
    mode: { case: 'replicated', value: { replicas: 1n } },
    endpoint: {
      ports: [
        { targetPort: 80, publishedPort: PORTS.tcp },
        { targetPort: 80, publishedPort: PORTS.udp, protocol: PortConfigProtocol.UDP },
        { targetPort: 81, publishedPort: PORTS.http },
      ],
    },
    update: { order: UpdateConfigUpdateOrder.START_FIRST, monitor: { nanos: 1e6 } },
  });

  async function startHost(name: string, manager: Promise<void>): Promise<string> {
    const [{ engine, namespace }] = await Promise.all([lab.startEngine(name), manager]);
    run('nsenter', ...namespace.prefix.slice(1), 'sysctl', '-w', 'net.ipv4.conf.all.rp_filter=1');
    const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
    await lab.startWorkerIn(namespace.prefix, name, ...flags);
    await lab.swarm.readyNode(name, TIMEOUT_MS);
    return namespace.address;
  }

  async function update(spec: Init<ServiceSpec>): Promise<void> {
    const serviceId = service.id;
    const { service: stored = assert.fail() } = await lab.swarm.control.GetService({ serviceId });
    await lab.swarm.control.UpdateService({ serviceId, serviceVersion: stored.meta.version, spec });
  }

  /** TCP and UDP on each host. */
  const visits = (): Promise<readonly Visit[]> =>
    Promise.all(hosts.flatMap((host) => [visitTcp(host), visitUdp(host)]));

  const allVisits = (what: string, holds: (visit: Visit) => boolean): Promise<boolean> =>
    until(what, TIMEOUT_MS, () =>
      visits().then(
        (all) => all.every(holds),
        () => false,
      ),
    );

  before(async () => {
    lab = new Lab();
    const manager = lab.startManager();
    hosts = await Promise.all([startHost('a', manager), startHost('b', manager)]);
    for (const name of ['one', 'two', 'three']) {
      const { network = assert.fail() } = await lab.swarm.control.CreateNetwork({
        spec: { annotations: { name }, internal: name === 'one' },
      });
      networks.push({ target: network.id });
    }
    service = await lab.swarm.createService(specOf('old', {}));
    await lab.swarm.running(service, 1, TIMEOUT_MS);
  });
  after(() => lab[Symbol.dispose]());

  test("[MNG30] [MSH41] tasks see the client's address on both hosts once a label asks for it, without a new task", async () => {
    const [first] = await lab.swarm.running(service, 1, TIMEOUT_MS);
    await allVisits('the task sees its gateway', ({ seen }) => /^10\.\d+\.\d+\.1:/.test(seen));
    await update(specOf('old', { [CLIENT_ADDRESS_LABEL]: 'keep' }));
    await allVisits('the task sees each client', ({ own, seen }) => seen === own);
    assert.deepEqual(
      (await lab.swarm.tasks(service)).map(({ id }) => id),
      [first?.id],
    );
  });

  test("[MNG31] the nodes report that they keep the client's address", async () => {
    const { nodes } = await lab.swarm.control.ListNodes({});
    const { service: stored = assert.fail() } = await lab.swarm.control.GetService({
      serviceId: service.id,
    });
    const lossWith = (labels: Readonly<Record<string, string>>) =>
      addressLoss(
        { ...stored.spec, annotations: { ...stored.spec.annotations, labels } },
        nodes,
        () => undefined,
      );
    assert.equal(lossWith({ [DEFAULTS_LABEL]: 'compose' }), undefined);
    assert.deepEqual(lossWith({}), { cause: 'old-default' });
  });

  test('[MSH41] a rolling update loses no request and no address', async () => {
    const [own] = (await visitTcp(hosts[0] ?? '')).own.split(':');
    await using local = new Asker(`http://${hosts[0]}:${PORTS.http}/`, 20);
    await using remote = new Asker(`http://${hosts[1]}:${PORTS.http}/`, 20);
    const askers = [local, remote];
    await until('the old task answers', TIMEOUT_MS, () =>
      askers.every(({ answers }) => answers.size > 0),
    );
    await update(specOf('new', { [DEFAULTS_LABEL]: 'compose' }));
    await until('the new task has answered many', TIMEOUT_MS, () =>
      askers.every(({ answers }) => (answers.get(`new ${own}`) ?? 0) > 100),
    );
    for (const asker of askers) {
      await asker.stop();
      assert.equal(lossText(asker.lost), '', `of ${asker.asked}`);
      assert.deepEqual([...asker.answers.keys()], [`old ${own}`, `new ${own}`]);
    }
    await allVisits('the new task sees each client', (visit) => visit.seen === visit.own);
  });
});
