import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Nftables } from '../../shared/host/nftables.ts';
import { DnsGateways } from './dns-gateways.ts';
import { DnsRedirects } from './dns-redirects.ts';

const GATE = { networkId: 'n', gateway: '10.0.0.1', subnet: '10.0.0.0/24' };

function setUp(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const host = { hasNft: true, ports: new Set<number>() };
  const problems: string[] = [];
  const nftables = new Nftables(async () => (host.hasNft ? '' : assert.fail('no nft')));
  t.after(() => nftables.close());
  const gateways = new DnsGateways(
    async (_, port) => {
      if (host.ports.has(port)) throw new Error('taken');
      host.ports.add(port);
      return { close: () => host.ports.delete(port) };
    },
    {
      redirects: new DnsRedirects(nftables, () => undefined),
      onProblem: (problem) => problems.push(problem),
    },
  );
  return { host, problems, gateways };
}

test('[NAM13] the DNS server has port 53 only while no rules can be written', async (t) => {
  const { host, gateways } = setUp(t);
  host.hasNft = false;
  assert.deepEqual([await gateways.serve(GATE, 'br0'), ...host.ports], ['', 253, 53]);
  host.hasNft = true;
  assert.deepEqual([await gateways.serve(GATE, 'br0'), ...host.ports], ['', 253]);
});

test('[NAM14] a failure to listen is reported until a retry succeeds', async (t) => {
  const { host, problems, gateways } = setUp(t);
  host.ports.add(253).add(53);
  await gateways.serve(GATE, 'br0');
  host.ports.clear();
  t.mock.timers.tick(5000);
  await nextTurn();
  assert.deepEqual(problems, ['cannot listen on 10.0.0.1:253: taken', '']);
});

test("[NAM14] containers that use Docker's DNS are reported until they are gone, except with a rootless engine", async (t) => {
  const { problems, gateways } = setUp(t);
  await gateways.serve({ ...GATE, networkId: 'rootless', gateway: '' }, '');
  assert.equal(problems.length, 0);
  await gateways.serve({ ...GATE, gateway: '' }, 'br0');
  gateways.keep(new Set());
  assert.deepEqual(problems.map(Boolean), [true, false]);
});

test('[NAM14] a node without root has no problem after it has restored its gates', async (t) => {
  const { host, problems, gateways } = setUp(t);
  host.hasNft = false;
  host.ports.add(53).add(253);
  for (const device of ['br0', '', 'br0']) await gateways.serve(GATE, device);
  assert.deepEqual(problems.map(Boolean), [true, false]);
});

test("[NAM14] a bridge with Docker's aliases is reported although the DNS server listens, until it is replaced", async (t) => {
  const { problems, gateways } = setUp(t);
  assert.equal(await gateways.serve({ ...GATE, hasAliases: true }, 'br0'), '');
  await gateways.serve(GATE, 'br0');
  assert.deepEqual(problems.map(Boolean), [true]);
  await gateways.serve({ ...GATE, hasAliases: false }, 'br1');
  assert.deepEqual(problems.map(Boolean), [true, false]);
});
