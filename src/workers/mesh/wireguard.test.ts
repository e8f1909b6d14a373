/** What is done to the WireGuard interface for each table from the leader. The interface is a fake. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { MachineTable } from '../../shared/model/networks/machine-table.ts';
import { NetworkChanges, WireGuardPeer } from '../../shared/wire/gen/routes.ts';
import type { WireGuardDevice } from './wireguard-device.ts';
import { WireGuard } from './wireguard.ts';

const peer = (publicKey: string, last: number, unresponsive = false): WireGuardPeer =>
  WireGuardPeer.create({ publicKey, address: `192.0.2.${last}`, unresponsive });

async function setUp(t: TestContext, existing?: string) {
  const host = { config: existing, failure: '', problems: [] as string[], writes: 0 };
  const write = async (config: string | undefined): Promise<void> => {
    if (host.failure !== '') throw new Error(host.failure);
    host.config = config;
    host.writes += 1;
  };
  const device: WireGuardDevice = {
    hasNamespace: () => true,
    exists: async () => host.config !== undefined,
    publicKey: async () => /PrivateKey = (.*)/.exec(host.config ?? '')?.[1]?.toUpperCase() ?? '',
    create: () => write(''),
    configure: (_address, config) => write(config),
    remove: () => write(undefined),
  };
  const table = new MachineTable();
  let isRestored = false;
  const onProblem = (problem: string): void => void host.problems.push(problem);
  const wireGuard = new WireGuard({ table, device, isRestored: () => isRestored, onProblem });
  t.after(() => wireGuard.close());
  await wireGuard.setKeys({ publicKey: 'A', privateKey: 'a' });
  const send = (own: string, peers: readonly WireGuardPeer[], restored = false): Promise<void> => {
    const machines = peers.map((wireguard, at) => ({
      networkId: 'n',
      id: `host${at}`,
      wireguard,
      tasks: [{ id: `task${at}` }],
    }));
    isRestored = restored;
    table.merge(
      NetworkChanges.create({ complete: true, networks: ['n'], machines, own: peer(own, 1) }),
    );
    return wireGuard.update();
  };
  /** The private key, then the peers' keys. */
  const keys = (): string | undefined => host.config?.match(/(?<=Key = ).*/g)?.join(' ');
  return { host, wireGuard, send, keys };
}

test('[WG1] the interface has exactly the peers that the leader sent, and exists only when needed', async (t) => {
  const { host, send, keys } = await setUp(t);
  await send('A', []);
  assert.equal(host.config, undefined);
  await send('A', [peer('C', 3), peer('B', 2)]);
  assert.equal(keys(), 'a B C');
  assert.match(host.config ?? '', /B\nEndpoint = 192.0.2.2:7948\nAllowedIPs = 192.0.2.2\/32\n/);
  const { writes } = host;
  await send('A', [peer('B', 2), peer('C', 3), peer('B', 2)]);
  assert.equal(host.writes, writes);
  await send('A', [peer('C', 3)]);
  assert.equal(keys(), 'a C');
  await send('', []);
  assert.equal(host.config, undefined);
});

test('[WG1] a node that is down loses its address to the node that replaced it', async (t) => {
  const { send, keys } = await setUp(t);
  await send('A', [peer('B', 2, true), peer('C', 2), peer('D', 4, true), peer('E', 1, true)]);
  assert.equal(keys(), 'a C D');
});

test('[WG2] a new key is used once the leader has announced it', async (t) => {
  const { wireGuard, send, keys } = await setUp(t);
  await send('A', [peer('B', 2)]);
  await wireGuard.setKeys({ publicKey: 'Z', privateKey: 'z' });
  assert.equal(keys(), 'a B');
  await send('Z', [peer('B', 2)]);
  assert.equal(keys(), 'z B');
});

test('[WG3] a stored table changes no interface that exists, and restores one that does not', async (t) => {
  const kept = await setUp(t, 'PrivateKey = a\nPublicKey = C');
  await kept.send('A', [peer('B', 2)], true);
  assert.equal(kept.keys(), 'a C');
  await kept.send('A', [peer('B', 2)]);
  assert.equal(kept.keys(), 'a B');
  const lost = await setUp(t);
  await lost.send('A', [peer('B', 2)], true);
  assert.equal(lost.keys(), 'a B');
});

test('[WG3] a deleted interface is created again; a failure is reported once and retried', async (t) => {
  const { host, wireGuard, send, keys } = await setUp(t);
  await send('A', [peer('B', 2)]);
  host.config = undefined;
  host.failure = 'Address already in use';
  await wireGuard.check();
  await wireGuard.check();
  assert.deepEqual(host.problems, ['Address already in use']);
  host.failure = '';
  await wireGuard.check();
  assert.equal(keys(), 'a B');
});

test("[NODE43] a node deletes its interface even if its saved table has an older key, and never another worker's", async (t) => {
  for (const [key, left] of [
    ['a', undefined],
    ['x', 'x'],
  ]) {
    const { wireGuard, send, keys } = await setUp(t, `PrivateKey = ${key}`);
    await send('OLD', [peer('B', 2)], true);
    await wireGuard.forget();
    assert.equal(keys(), left);
  }
});
