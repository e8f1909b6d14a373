import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';
import { CHECK_PERIOD_MS, DnsFirewall } from './dns-firewall.ts';
import type { Door } from './firewall-nftables.ts';

const door = (number: number): Door => ({
  subnet: `10.0.${number}.0/24`,
  gateway: `10.0.${number}.1`,
});

function setUp(t: TestContext, problem = '') {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const interfaces = new Set(['br-1', 'br-2', 'br-3']);
  const allowed = new Set<string>();
  const letIn = t.mock.fn((...doors: readonly Door[]) => {
    for (const { gateway } of doors) allowed.add(gateway);
    return Promise.resolve(problem);
  });
  const shutOut = ({ gateway }: Door): Promise<string> => {
    allowed.delete(gateway);
    return Promise.resolve('');
  };
  const warn = t.mock.fn();
  const firewall = new DnsFirewall({
    log: { warn },
    hasInterface: (device) => interfaces.has(device),
    rules: { letIn, shutOut },
  });
  t.after(() => firewall.close());
  return { firewall, interfaces, allowed, letIn, warn };
}

test('[DOC7] DNS rules return after a firewall reload, for the bridges that still exist', async (t) => {
  const { firewall, interfaces, allowed, letIn } = setUp(t);
  const opened = await Promise.all([1, 2, 3, 3].map((n) => firewall.open(door(n), `br-${n}`)));
  assert.deepEqual([opened, letIn.mock.callCount()], [[true, true, true, true], 1]);
  await firewall.remove(door(1));
  assert.deepEqual([...allowed], ['10.0.2.1', '10.0.3.1']);
  interfaces.delete('br-2');
  allowed.clear();
  t.mock.timers.tick(CHECK_PERIOD_MS);
  await settled();
  assert.deepEqual([...allowed], ['10.0.3.1']);
});

test('[DOC7] a firewall that refuses the DNS rule is logged once', async (t) => {
  const { firewall, warn } = setUp(t, 'Operation not permitted');
  assert.equal(await firewall.open(door(1), 'br-1'), false);
  assert.equal(await firewall.open(door(1), 'br-1'), false);
  assert.equal(warn.mock.callCount(), 1);
});
