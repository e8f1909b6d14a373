import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { clientAddressPlugins } from '../../../../main/network/mesh/client-address.ts';
import { CLIENT_ADDRESS_LABEL } from '../../../model/networks/client-address.ts';
import { DEFAULTS_LABEL } from '../../../model/compose-defaults.ts';
import type { Plugin } from '../../../model/nodes/plugins.ts';
import {
  listenAddresses,
  NO_PORT_OPTIONS,
  portOptionsOf,
} from '../../../model/networks/port-options.ts';
import { Node } from '../../../wire/gen/objects.ts';
import { NodeStatusState } from '../../../wire/gen/types.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';
import { FACTS } from '../../../model/nodes/facts.ts';

const node = (
  id: string,
  plugins: readonly Plugin[],
  state: NodeStatusState = NodeStatusState.READY,
): Node =>
  Node.create({ id, status: { state }, description: { hostname: id, engine: { plugins } } });

const reporting = (id: string, name: string, publish = '::'): Node =>
  node(id, clientAddressPlugins([{ type: 'Runtime', name }], [publish]));

const ABLE = reporting('able', 'none');
/** It has no virtual IPs. */
const UNABLE = reporting('unable', 'docker');

async function isAnnounced(nodes: readonly Node[], web: object = {}, networks: object = {}) {
  await using socket = await openControlSocket({ nodes });
  const file = {
    services: { web: { image: 'a', command: 'a', ports: ['80:80'], ...web } },
    networks,
  };
  const { differences = [] } = await withCluster(socket.path, (one) => deployFile(one, file));
  return differences.some(({ code }) => code === 'client-address');
}

test("[MNG30] a port keeps the client's address with Compose's defaults, or as the label says", () => {
  const compose = { [DEFAULTS_LABEL]: 'compose' };
  for (const [labels, expected] of [
    [{}, false],
    [compose, true],
    [{ [CLIENT_ADDRESS_LABEL]: 'keep' }, true],
    [{ ...compose, [CLIENT_ADDRESS_LABEL]: 'hide' }, false],
    [{ ...compose, 'com.skein.port.80/tcp': 'proxy-protocol' }, false],
  ] as const) {
    const { keepsAddress } = portOptionsOf(labels, { publishedPort: 80, protocol: 0 });
    assert.equal(keepsAddress, expected, JSON.stringify(labels));
  }
});

test('[MNG30] a mistake in the label is refused', () =>
  assert.rejects(
    isAnnounced([ABLE], { deploy: { labels: { [CLIENT_ADDRESS_LABEL]: 'true' } } }),
    /"true" is not valid; use keep or hide/,
  ));

test('[MNG31] the plan says that visitors look private if a node loses their address', async () => {
  const onAble = { deploy: { placement: { constraints: ['node.hostname==able'] } } };
  assert.equal(await isAnnounced([ABLE]), false);
  assert.equal(await isAnnounced([ABLE, UNABLE]), true);
  assert.equal(await isAnnounced([ABLE, UNABLE], onAble), false);
  assert.equal(await isAnnounced([ABLE, node('old', [])], onAble), true);
  assert.equal(await isAnnounced([ABLE, node('old', [], NodeStatusState.DOWN)]), false);
  assert.equal(await isAnnounced([reporting('processes', 'process')]), true);
});

test("[MNG31] the plan says that visitors look private if Swarm's defaults lose their address", async () => {
  const networks = { back: { internal: true }, front: {} };
  // Its ports are closed, so it has no visitors.
  assert.equal(await isAnnounced([ABLE], { networks: ['back'] }, networks), false);
  assert.equal(await isAnnounced([ABLE], { networks: ['back', 'front'] }, networks), false);
  assert.equal(
    await isAnnounced([ABLE], { deploy: { labels: { [DEFAULTS_LABEL]: 'swarm' } } }),
    true,
  );
});

test("[MNG31] the plan does not mention the client's address for a service that has no visitors, or does not need it", async () => {
  assert.equal(await isAnnounced([reporting('laptop', 'docker', '127.0.0.1')]), false);
  for (const web of [
    { ports: [] },
    { ports: ['127.0.0.1:80:80'] },
    { ports: [{ target: 80, published: 80, mode: 'host' }] },
    { ports: [{ target: 80, published: 80, proxy_protocol: true }] },
    { deploy: { labels: { [CLIENT_ADDRESS_LABEL]: 'hide' } } },
  ])
    assert.equal(await isAnnounced([UNABLE], web), false, JSON.stringify(web));
});

test('[MNG31] IPv6 visitors are announced if a node has such an address and the port listens on it', async () => {
  const plugins = ABLE.description?.engine?.plugins ?? [];
  const dual = node('dual', [...plugins, { type: FACTS.publicAddress, name: '2001:db8::1' }]);
  for (const [host, port, expected] of [
    [dual, '80:80', true],
    [dual, '0.0.0.0:80:80', false],
    [ABLE, '80:80', false],
  ] as const) {
    await using socket = await openControlSocket({ nodes: [host] });
    const file = { services: { web: { image: 'a', ports: [port] } } };
    const { differences = [] } = await withCluster(socket.path, (one) => deployFile(one, file));
    const isNamed = differences.some(({ code }) => code === 'ipv6-address');
    assert.equal(isNamed, expected, `${host.id} ${port}`);
  }
});

test('[MNG33] the address 0.0.0.0 means IPv4 alone', async () => {
  await using socket = await openControlSocket();
  const ports = ['0.0.0.0:80-81:80-81', '82:82', { target: 83, published: 83, host_ip: '0.0.0.0' }];
  const both = { image: 'a', ports: ['0.0.0.0:90:90', '[::]:90:90'] };
  await withCluster(socket.path, async (cluster) => {
    await deployFile(cluster, { services: { web: { image: 'a', ports }, both } });
    const addresses = async (key: string) => {
      const { annotations, endpoint } = await storedSpec(cluster, key);
      return endpoint?.ports.map((port) => portOptionsOf(annotations.labels, port).address);
    };
    assert.deepEqual(await addresses('web'), ['0.0.0.0', '0.0.0.0', '', '0.0.0.0']);
    assert.deepEqual(await addresses('both'), ['']);
  });
});

test("[MNG33] the address 0.0.0.0 never opens more than a node's publish addresses", () => {
  const ipv4 = { ...NO_PORT_OPTIONS, address: '0.0.0.0' };
  assert.deepEqual(listenAddresses(ipv4, ['::']), ['0.0.0.0']);
  assert.deepEqual(listenAddresses(ipv4, ['127.0.0.1', '::1']), ['127.0.0.1']);
});
