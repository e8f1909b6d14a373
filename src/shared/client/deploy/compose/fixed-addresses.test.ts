import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { fixedAddressesOf, reservedIn } from '../../../model/networks/fixed-addresses.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { Node } from '../../../wire/gen/objects.ts';
import type { Cluster } from '../../cluster.ts';
import { plan } from '../plan/plan.ts';
import { readState } from '../state.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

const file = (address: string) => ({
  services: { dns: { image: 'a', networks: { lan: { ipv4_address: address } } } },
  networks: { lan: { ipam: { config: [{ subnet: '172.22.1.0/24' }] } } },
});

test('[MNG73] a new network reserves the address, and warns of one that is added later', () =>
  inCluster(async (cluster) => {
    const { warnings, differences = [] } = await deployFile(cluster, file('172.22.1.2'));
    assert.equal(warnings, undefined);
    assert.ok(differences.some(({ code }) => code === 'fixed-address'));
    assert.deepEqual(fixedAddressesOf(await storedSpec(cluster, 'dns')), ['172.22.1.2']);
    const { networks } = await cluster.control.ListNetworks({});
    assert.deepEqual(
      networks.flatMap(({ spec }) => reservedIn(spec, '172.22.1.2') ?? []),
      ['172.22.1.2/24'],
    );
    assert.deepEqual((await deployFile(cluster, file('172.22.1.2'))).steps, []);
    const later = await deployFile(cluster, file('172.22.1.3'));
    assert.match(
      later.warnings?.join() ?? '',
      /ignored \(s_dns\): its network was created without/,
    );
  }));

test("[MNG73] a service with Swarm's defaults is unchanged, with a warning", () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, file(''), { isOlder: true });
    const { steps, warnings } = await deployFile(cluster, file('172.22.1.2'));
    assert.deepEqual(steps, []);
    assert.deepEqual(warnings, [
      `"ipv4_address" is ignored (s_dns): the service has Swarm's defaults`,
    ]);
  }));

test('[MNG74] platform causes a warning only if a node has another one', () =>
  inCluster(async (cluster) => {
    const text = 'services: { web: { image: a, platform: linux/amd64 } }';
    const desired = readStack({ name: 's', files: { 'compose.yaml': text } });
    assert.deepEqual(desired.notes, []);
    const state = await readState(cluster, desired);
    const warningsOn = (architecture: string) => {
      const node = Node.create({ description: { platform: { os: 'linux', architecture } } });
      return plan(desired, { ...state, nodes: [node] }).warnings;
    };
    assert.equal(warningsOn('x86_64'), undefined);
    assert.match(warningsOn('aarch64')?.join() ?? '', /^"platform" is ignored \(s_web\)/);
  }));
