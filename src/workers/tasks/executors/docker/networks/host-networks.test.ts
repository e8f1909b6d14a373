import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../../../test/support/fast-check.ts';
import { MockEngine } from '../../../../../../test/support/mock-engine.ts';
import {
  hostAddresses,
  ipv4Routes,
  ipv6Routes,
  listedRoutes,
} from '../../../../../shared/model/networks/host-networks.ts';
import { Network, Task } from '../../../../../shared/wire/gen/objects.ts';
import { NO_NAMES } from '../../../names.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { engineClient } from '../../../../../shared/host/docker/client.ts';
import { HostNetworks } from './host-networks.ts';
import { EngineNetworks } from './networks.ts';

const OURS = 'br-0123456789ab';
const HOST = [
  ...hostAddresses({
    lo: [{ cidr: '127.0.0.1/8' }],
    eth0: [{ cidr: '10.0.1.20/24' }],
    [OURS]: [{ cidr: '10.0.7.1/24' }],
  }),
  ...ipv4Routes(`Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT
eth1 00000000 0109000A 0003 0 0 0 00000000 0 0 0
tun0 00000000 00000000 0001 0 0 0 00000080 0 0 0
eth0 0001000A 00000000 0001 0 0 100 00FFFFFF 0 0 0
${OURS} 0007000A 00000000 0001 0 0 0 00FFFFFF 0 0 0
wg0 0000080A 00000000 0001 0 0 0 0000FFFF 0 0 0
`),
  ...ipv6Routes(`fd000001${'0'.repeat(24)} 40 ${'0'.repeat(32)} 00 ${'0'.repeat(32)} 0 0 0 1 eth0
${'0'.repeat(32)} 00 ${'0'.repeat(32)} 00 ${'0'.repeat(32)} 0 0 0 1 eth0
`),
];

const networkOf = (subnet: string): Network =>
  Network.create({
    id: 'n',
    spec: { annotations: { name: 'back' } },
    ipam: { configs: [{ subnet }] },
  });

/** @param bridge the interface of the engine's default bridge; `lo` is one that this host has */
function startEngine(bridge = 'lo'): Promise<MockEngine> {
  return MockEngine.start(({ url = '' }, response) => {
    const ofEngine = { Id: 'f', Options: { 'com.docker.network.bridge.name': bridge } };
    if (!url.includes('/networks?')) response.writeHead(404).end('{}');
    else response.end(JSON.stringify([url.includes('label') ? { Id: OURS.slice(3) } : ofEngine]));
  });
}

const TABLES = `10.80.0.0/16 dev vpn0 table 52 scope link 
100.100.1.2 dev vpn0 table 52 
throw 10.3.0.0/16 table 52 
blackhole 10.4.0.0/16 table 52 
default via 10.0.9.1 dev eth1 table second 
10.5.0.0/16 via 10.0.9.1 dev eth1 table second 
10.8.0.0/16 dev wg0 scope link 
local 10.6.0.1 dev eth0 table local proto kernel scope host src 10.6.0.1 
fd7a::/48 dev vpn0 table 52 metric 1024 pref medium
`;
const HOPS = new Map([
  ['10.80.1.127', { device: 'vpn0', table: '52' }],
  ['10.5.1.127', { device: 'eth1', table: 'main' }],
]);
const log = { info: () => undefined, warn: () => undefined };

const hostOf = ({ socketPath }: MockEngine, env = {}, tables = ''): HostNetworks =>
  new HostNetworks(engineClient({ socketPath }), log, {
    read: () => HOST,
    routing: { routes: async () => listedRoutes(tables), hops: async () => HOPS },
    env,
  });

test('[DOC21] a subnet that overlaps an address, route or gateway is refused, naming both', async () => {
  await using engine = await startEngine();
  for (const [subnet, conflict] of [
    ['10.0.1.0/24', 'address 10.0.1.20/24 on eth0'],
    ['10.0.0.0/22', 'address 10.0.1.20/24 on eth0'],
    ['10.8.3.0/24', 'route 10.8.0.0/16 on wg0'],
    ['10.0.9.0/24', 'gateway 10.0.9.1 on eth1'],
    ['fd00:1::/80', 'route fd00:1::/64 on eth0'],
  ] as const) {
    const text = `network back: its subnet ${subnet} overlaps the host's ${conflict};`;
    await assert.rejects(hostOf(engine).refuseOverlap(networkOf(subnet)), new RegExp(text));
  }
});

test('[DOC21] default routes, the network’s own bridge and ignored routes are no conflict', async () => {
  await using engine = await startEngine();
  const host = hostOf(engine, { SKEIN_IGNORE_ROUTES: '10.8.0.0/16, 10.0.1.0/24' });
  for (const subnet of ['10.0.2.0/24', '10.0.7.0/24', '10.8.3.0/24', 'fd00:2::/64']) {
    await assert.doesNotReject(host.refuseOverlap(networkOf(subnet)));
  }
  await assert.rejects(host.refuseOverlap(networkOf('10.0.1.0/24')), /address 10.0.1.20/);
});

test('[DOC21] a node reports its host’s networks without Skein’s bridges', async () => {
  await using engine = await startEngine();
  assert.deepEqual(await hostOf(engine).subnets(), ['10.8.0.0/16', '10.0.1.0/24', '10.0.9.1/32']);
});

test('[DOC21] an engine in a virtual machine does not touch the host’s networks', async () => {
  await using engine = await startEngine('elsewhere0');
  await assert.doesNotReject(hostOf(engine).refuseOverlap(networkOf('10.0.1.0/24')));
  assert.deepEqual(await hostOf(engine).subnets(), []);
});

test('[DOC21] the engine is not asked for a bridge that would overlap', async () => {
  await using engine = await startEngine();
  const docker = engineClient({ socketPath: engine.socketPath });
  const networks = new EngineNetworks({ docker, log, names: NO_NAMES });
  const task = Task.create({ networks: [{ network: networkOf('127.0.1.0/24') }] });
  await assert.rejects(networks.ensure(task, new Cancellation()), /address 127.0.0.1\/8 on lo/);
  assert.deepEqual(
    engine.requests.filter((request) => request.startsWith('POST')),
    [],
  );
});

test('[DOC100] routes of all tables are reported, and refuse a subnet if the host uses them', async () => {
  await using engine = await startEngine();
  const host = hostOf(engine, {}, TABLES);
  assert.equal(
    (await host.subnets()).join(' '),
    '10.4.0.0/16 10.5.0.0/16 10.8.0.0/16 10.80.0.0/16 10.0.1.0/24 10.0.9.1/32 100.100.1.2/32',
  );
  await assert.rejects(
    host.refuseOverlap(networkOf('10.80.1.0/24')),
    /10.80.0.0\/16 on vpn0 in table 52;/,
  );
  await assert.rejects(host.refuseOverlap(networkOf('10.4.1.0/24')), /route 10.4.0.0\/16/);
  for (const subnet of ['10.3.1.0/24', '10.5.1.0/24'])
    await assert.doesNotReject(host.refuseOverlap(networkOf(subnet)));
});

test('a line that is no route does not affect the others', async () => {
  const routes = listedRoutes(TABLES);
  const word = fc.oneof(fc.string(), fc.constantFrom(...TABLES.split(/\b/)));
  await fc.assert(
    fc.property(fc.array(word), (words) => {
      assert.deepEqual(listedRoutes(`${words.join('')}\n${TABLES}`).slice(-routes.length), routes);
    }),
  );
});
