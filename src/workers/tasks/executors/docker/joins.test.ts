import assert from 'node:assert/strict';
import { test } from 'node:test';
import { networkSettings } from '../../../../shared/host/docker/network-settings.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { withJoinedModes } from './joins.ts';
import { withBridgeNames } from './networks/proxy-networks.ts';
import { containerSettings } from './settings.ts';

const networks = [{ network: { id: 'n1', spec: { annotations: { name: 'shop_web' } } } }];

test("[JOIN1] a container in another one's network gets no network, names or ports of its own", () => {
  const labels = { 'com.skein.host.network': 'service:vpn' };
  const value = ContainerSpec.create({ labels, hostname: 'a', hosts: ['192.0.2.1 b'] });
  const task = Task.create({ networks, spec: { runtime: { case: 'container', value } } });
  assert.deepEqual(networkSettings(task), { mode: 'none', bridges: [] });
  const { Hostname, HostConfig, NetworkingConfig } = withJoinedModes(
    containerSettings(task, value, [], 44),
    { NetworkMode: 'container:1' },
  );
  assert.deepEqual(
    [Hostname, HostConfig?.NetworkMode, HostConfig?.ExtraHosts, NetworkingConfig],
    ['', 'container:1', [], undefined],
  );
});

test("[JOIN3] a proxy's settings name bridges, in services with Compose's defaults", () => {
  const spec = ContainerSpec.create({
    labels: { 'traefik.docker.network': 'shop_web', other: 'shop_web' },
    env: ['CADDY_INGRESS_NETWORKS=shop_web,unknown'],
  });
  const serviceAnnotations = { labels: { 'com.skein.defaults': 'compose' } };
  const { labels, env } = withBridgeNames(Task.create({ networks, serviceAnnotations }), spec);
  assert.deepEqual(labels, { 'traefik.docker.network': 'skein-n1', other: 'shop_web' });
  assert.deepEqual(env, ['CADDY_INGRESS_NETWORKS=skein-n1,unknown']);
  assert.equal(withBridgeNames(Task.create({ networks }), spec), spec);
});

test('[MNG65] the engine lists the ports of the label as exposed', () => {
  const spec = ContainerSpec.create({ labels: { 'com.skein.expose': '3000,9000' } });
  const { ExposedPorts } = containerSettings(Task.create(), spec, [], 44);
  assert.deepEqual(ExposedPorts, { '3000/tcp': {}, '9000/tcp': {} });
});
