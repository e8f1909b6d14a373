import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Nftables } from '../../shared/host/nftables.ts';
import { SourceFilter } from './source-filter.ts';

function setUp(listed = 'table inet skein_sources {') {
  const batches: string[] = [];
  const nftables = new Nftables(async (_args, input) => {
    if (input !== undefined) batches.push(input);
    return listed;
  });
  const sources = new Set<string>();
  const filter = new SourceFilter({
    nftables,
    sources,
    tunnelPeers: () => ['10.0.0.9'],
    onProblem: assert.fail,
  });
  const set = (...all: readonly string[]): void => {
    sources.clear();
    for (const source of all) sources.add(source);
    filter.update();
  };
  return { batches, filter, set };
}

test('[MSH31] addresses are refused only while a leader keeps the list current', () => {
  const { filter, set } = setUp();
  const addresses = ['10.0.0.1', '10.1.2.3', '2001:db8::7', '10.0.0.2', '2001:db8:1::7'];
  set('10.0.0.1/32', '10.1.0.0/16', '2001:db8::/64');
  assert.deepEqual(addresses.filter(filter.allows), addresses);
  filter.isCurrent = true;
  assert.deepEqual(addresses.filter(filter.allows), addresses.slice(0, 3));
  set('any');
  assert.deepEqual(addresses.filter(filter.allows), addresses);
});

test('[MSH33] the rules wait for the sources, include tunnel peers, and outlast a restart', async () => {
  const { batches, filter, set } = setUp();
  const written = async (...sources: readonly string[]): Promise<string> => {
    set(...sources);
    await filter.guardTunnels();
    return batches.splice(0).join('');
  };
  assert.equal(await written(), '');
  assert.match(
    await written('10.0.0.1/32', '127.0.0.0/8', '}; flush'),
    /\{ 10.0.0.1\/32, 10.0.0.9\/32 \}/,
  );
  assert.equal(await written('10.0.0.1/32'), '');
  assert.match(await written('any'), /delete table inet skein_sources\n$/);
  assert.match(await written('10.0.0.1/32'), /drop/);
  await filter.close(false);
  assert.deepEqual(batches, []);
});

test("[MSH33] a node without tunnels updates an earlier process's rules, and creates none", async () => {
  const restarted = setUp();
  await restarted.filter.adopt();
  restarted.set('10.0.0.1/32', '10.0.0.2/32');
  await restarted.filter.close(false);
  assert.match(restarted.batches.join(''), /10.0.0.2\/32/);

  const fresh = setUp('');
  await fresh.filter.adopt();
  fresh.set('10.0.0.1/32');
  await fresh.filter.close(false);
  assert.deepEqual(fresh.batches, []);
});
