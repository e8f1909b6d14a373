import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import type { Shell } from '../setup/ports.ts';
import { chooseAddresses, plannedPublicAddresses } from './addresses.ts';
import { readServersFile } from './file.ts';
import type { Reachable } from './survey.ts';
import { surveyed } from './testing/servers.ts';

type Place = {
  readonly lan?: string;
  readonly isNat?: boolean;
  readonly hasFirewall?: boolean;
  readonly keys?: string;
};

/** Server N has the public address 192.0.2.N, and 10.0.0.N in its private network. A firewall admits only SSH. */
function serversAt(...places: readonly Place[]): Reachable[] {
  const lines = places.map(
    ({ keys = '' }, index) => `  ssh://s${index}: { role: manager, ${keys} }`,
  );
  const file = readServersFile(Buffer.from(`name: prod\nservers:\n${lines.join('\n')}`), 'file');
  return file.servers.map((server, index) => {
    const { lan, isNat = false } = places[index] ?? {};
    const [outer, inner] = [`192.0.2.${index + 1}`, `10.0.0.${index + 1}`];
    const shell: Shell = async (script) => {
      const isInner = script.includes('10.0.0.');
      if (script.includes('route get'))
        return `source=${isNat || (isInner && lan) ? inner : outer}`;
      const [, number, port] = /\.(\d)\/(\d+)/.exec(script) ?? [];
      const to = places[Number(number) - 1] ?? assert.fail(script);
      if (isInner && to.lan !== lan) return 'silent';
      if (port === '22') return 'open';
      return to.hasFirewall === true ? 'silent' : 'refused';
    };
    const own = [isNat ? '' : `own=${outer} wan`, lan ? `own=${inner} ${lan}` : ''];
    return surveyed(server, own.join('; '), outer, shell);
  });
}

const planned = async (...places: readonly Place[]) => [
  ...(
    await chooseAddresses({ blank: serversAt(...places), members: [], unreachable: [] }, undefined)
  ).values(),
];
const chosen = async (...places: readonly Place[]): Promise<string> =>
  (await planned(...places)).map(({ ip }) => ip).join(' ');

const PUBLIC = '192.0.2.1 192.0.2.2 192.0.2.3';

test('[CFL16] a private network is used only if all servers share it', async () => {
  for (const more of [{}, { isNat: true }, { hasFirewall: true }]) {
    const near = { ...more, lan: 'near' };
    assert.equal(await chosen(near, near, near), '10.0.0.1 10.0.0.2 10.0.0.3');
    for (const far of [{}, { ...more, lan: 'far' }]) {
      assert.equal(await chosen(near, near, far), PUBLIC);
      assert.equal(await chosen(far, near, near), PUBLIC);
    }
  }
});

test('[CFL16] a VPN is named, and one given address keeps all servers out of it', async () => {
  const vpn = { lan: 'vpn0' };
  assert.match((await planned(vpn, vpn))[0]?.note ?? '', /10.0.0.1 \(vpn0\)/);
  assert.equal(await chosen({ ...vpn, keys: 'advertise_addr: 192.0.2.1' }, vpn, vpn), PUBLIC);
  assert.equal(await chosen(vpn, vpn, { ...vpn, keys: 'advertise_addr: 192.0.2.3' }), PUBLIC);
});

test("[CFL16] a further server follows the leader's address", async () => {
  const [first, ...blank] = serversAt({ lan: 'a' }, { lan: 'a' }, {});
  assert.ok(first);
  const members = [
    { ...first, identity: { clusterId: 'c', nodeId: 'n', role: 'manager' } as const },
  ];
  const withLeaderAt = (addr: string) =>
    chooseAddresses(
      { blank, members, unreachable: [] },
      Node.create({ id: 'n', status: { addr }, managerStatus: { addr: `${addr}:2377` } }),
    );
  assert.equal((await withLeaderAt('192.0.2.1')).get('ssh://s1')?.ip, '192.0.2.2');
  const inside = await withLeaderAt('10.0.0.1');
  assert.equal(inside.get('ssh://s1')?.ip, '10.0.0.2');
  assert.match(inside.get('ssh://s2')?.note ?? '', /does not reach the leader .* 192.0.2.1/);
});

test('[CFL16] the planned public addresses include NAT, and no temporary address', () => {
  const [server = assert.fail()] = serversAt({});
  const own = 'own=10.0.0.1 wan; own=2001:db8::9 wan temporary dynamic; own=2001:db8::1 wan';
  assert.equal(plannedPublicAddresses(surveyed(server, own, '192.0.2.1')), '192.0.2.1,2001:db8::1');
});
