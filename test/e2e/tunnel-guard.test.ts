/** The rules that keep containers from the tunnel ports, in a kernel: a host with two bridges, and a second host. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { guardTable } from '../../src/workers/mesh/core/guard-rules.ts';
import { missingCommands, run } from '../support/run.ts';
import { until } from '../support/until.ts';

const skip =
  (process.getuid?.() !== 0 || missingCommands('ip', 'nft', 'bash').length > 0) &&
  'needs root, ip, nft and bash';

/** The host's interface to each neighbour, which is at 10.N.0.2. */
const LINKS = { container: 'br-0123456789ab', lan: 'br-lan', node: 'eth1' };
const ORDINARY_PORT = 7000;

const namespace = (name: string): string => `skguard${process.pid}-${name}`;
const inside = (name: string, command: string, input = ''): string =>
  execFileSync('ip', ['netns', 'exec', namespace(name), 'bash', '-ec', command], {
    input,
    encoding: 'utf8',
  });

test(
  '[MSH19] a container reaches the tunnel ports of no host, and other senders do',
  { skip },
  async (t) => {
    for (const name of ['host', ...Object.keys(LINKS)]) {
      run('ip', 'netns', 'add', namespace(name));
      t.after(() => void run('ip', 'netns', 'del', namespace(name)));
    }
    for (const [at, [name, link]] of Object.entries(LINKS).entries()) {
      const up = (device: string, last: number): string =>
        `ip addr add 10.${at}.0.${last}/24 dev ${device}; ip link set ${device} up`;
      inside(
        'host',
        `ip link add ${link} type veth peer name eth0 netns ${namespace(name)}; ${up(link, 1)}`,
      );
      inside(name, `${up('eth0', 2)}; ip route add default via 10.${at}.0.1`);
    }
    inside('host', 'echo 1 > /proc/sys/net/ipv4/ip_forward');
    inside('host', 'nft -f -', `table inet guard {\n${guardTable(Object.values(LINKS))}\n}`);
    const witness = `table ip witness {
    set seen { type ipv4_addr . inet_service; flags dynamic; }
    chain input { type filter hook input priority 0; add @seen { ip saddr . udp dport }; }
  }`;
    for (const [receiver, address] of [
      ['host', '10.2.0.1'],
      ['node', '10.2.0.2'],
    ] as const) {
      inside(receiver, 'nft -f -', witness);
      const send = `for port in 7947 7948 ${ORDINARY_PORT}; do echo > /dev/udp/${address}/$port; done`;
      const seen = await until(`${receiver} has received both last datagrams`, 60_000, () => {
        for (const sender of ['container', 'lan']) inside(sender, send);
        const found =
          inside(receiver, 'nft list set ip witness seen').match(/10\.\S+ \. \d+/g) ?? [];
        return found.filter((entry) => entry.endsWith(` ${ORDINARY_PORT}`)).length === 2 && found;
      });
      assert.deepEqual(seen.toSorted(), [
        '10.0.0.2 . 7000',
        '10.1.0.2 . 7000',
        '10.1.0.2 . 7947',
        '10.1.0.2 . 7948',
      ]);
    }
  },
);
