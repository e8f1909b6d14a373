/** The three commands, and then traffic between services, on the networks that rented servers have. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findDockerd } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { whyNoCli } from '../docker-clients/clients.ts';
import { cable, type RentedHosts, rentHosts } from '../support/rented-hosts.ts';
import { UFW_DIRECTORY, whyNoSshHosts } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const skip =
  whyNoSshHosts() ?? whyNoCli() ?? (findDockerd('28') === undefined && 'needs Docker 28');

const WAIT_MS = 90_000;
const SETUP = '--package=skein --timeout=3m --format=json';
const INIT = `cluster init ssh://root@one.test ${SETUP}`;
const ADD = `node add ssh://admin@two.test ${SETUP}`;

const service = (n: number, node: string): string => `
  web${n}:
    image: box
    pull_policy: missing
    command: [httpd, -f, -h, /www]
    ports: ['808${n}:80']
    x-skein: { routes: [web${n}.test] }
    deploy: { placement: { constraints: [node.hostname==${node}] } }`;

type Lab = {
  readonly name: string;
  /** Of the addresses on the servers' interfaces, if those are not the public ones, 198.18.N.10. */
  readonly prefix?: string;
  readonly build?: (hosts: RentedHosts) => Promise<unknown>;
  readonly beforeAdd?: (hosts: RentedHosts) => Promise<void>;
  readonly addsManager?: boolean;
  /** What server N should advertise. */
  readonly advertised: string;
  readonly publicIpv6?: string;
  /** Of the stack's network. It is 80 less with encryption. */
  readonly mtu: number;
  /** In the output of the first two commands. */
  readonly prints: RegExp;
  /** Traffic must pass again after these steps, between the same containers. */
  readonly further?: (hosts: RentedHosts) => Promise<void>;
};

const NAT: Lab = {
  name: '[SET31] hosts behind 1:1 NAT form a cluster on their public addresses',
  prefix: '172.31',
  build: ({ laptop }) =>
    laptop.sh(`for n in 1 2; do
        ip route add 198.18.$n.10 dev to$n
        for chain in PREROUTING OUTPUT; do iptables -t nat -A $chain -d 198.18.$n.10 -j DNAT --to 172.31.$n.10; done
        iptables -t nat -A POSTROUTING -s 172.31.$n.10 -j SNAT --to 198.18.$n.10
        iptables -A FORWARD -i to$n -o to$n -j DROP
      done
      iptables -A FORWARD -m conntrack ! --ctstate DNAT -j DROP`),
  advertised: '198.18.N.10',
  mtu: 1370,
  prints: /advertises +172.31.1.10 \(SSH connects to 198.18.1.10\)/,
  async further({ skein }) {
    await skein('node promote two');
    assert.match(await skein('cluster status'), /198.18.2.10:2377/);
  },
};

const LABS: readonly Lab[] = [
  {
    name: '[SET31] [SET33] hosts with public and private addresses use their shared private network',
    build: ({ one, two, onBoth }) => {
      cable(one, 'lan', two, 'lan');
      // Some providers add a private address that leads nowhere.
      return onBoth(
        'ip address add 10.1$1.0.5/16 dev wan; ip address add 10.0.1.$1/24 dev lan; ip link set lan mtu 1450',
      );
    },
    advertised: '10.0.1.N',
    mtu: 1400,
    prints: /shares a private network with the manager/,
    async further({ skein, onBoth }) {
      assert.match(
        await skein(`${ADD} --advertise-addr=10.0.1.9`, 1),
        /does not have that address.*\n.*keeps its address/,
      );
      await skein(`${INIT} --advertise-addr=198.18.1.10`);
      assert.match(await skein(`${ADD} --advertise-addr=198.18.2.10`), /tunnels on +198.18.2.10/);
      assert.doesNotMatch(await skein(`${ADD} --advertise-addr=198.18.2.10`), /restarting/);
      await onBoth('ip link set lan down');
    },
  },
  {
    name: '[SET32] [CTL140] hosts with only public addresses form a cluster once its networks are encrypted',
    async beforeAdd({ two, skein }) {
      await skein('cluster update --encrypt-networks=never');
      await skein('network create older');
      await skein('cluster update --encrypt-networks=auto');
      assert.match(await skein(ADD, 1), /cannot add ssh:.* are not encrypted: older\./);
      await two.sh('test ! -e /usr/local/bin/skein; test ! -e /var/lib/skein');
      await skein('network rm older');
    },
    advertised: '198.18.N.10',
    mtu: 1370,
    prints: /listens on +0.0.0.0:2377, 0.0.0.0:7947/,
    async further({ laptop, one, skein }) {
      await laptop.sh('iptables -A FORWARD -o to2 -p udp -j DROP');
      await one.sh('iptables -I INPUT -p udp --dport 7948 -j DROP');
      const output = await skein(ADD, 1);
      assert.match(output, /^ +UDP 7948 from one.test .* do not arrive/m);
      assert.match(output, /^ +UDP 7948 from two.test .* own firewall drops them/m);
      assert.match(output, /warning: UDP 7947 from one.test .* No network uses this port/);
      await laptop.sh('iptables -F FORWARD');
      await one.sh('iptables -D INPUT -p udp --dport 7948 -j DROP');
    },
  },
  NAT,
  {
    ...NAT,
    name: '[SET30] a host behind NAT that SSH does not reveal advertises its public address',
    async build(hosts) {
      await NAT.build?.(hosts);
      await hosts.laptop.sh(
        'iptables -t nat -I OUTPUT -p tcp --dport 2222 -j DNAT --to 172.31.2.10:22',
      );
      await hosts.laptop.write('.ssh/config', 'Host two.test\nPort 2222\n');
    },
    prints: /restarting skein-worker to advertise 198.18.2.10/,
  },
  {
    name: '[SET30] hosts with dual-stack names advertise their IPv4 addresses',
    async build({ laptop, onBoth }) {
      const enable = 'sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.all.forwarding=1';
      await laptop.sh(`${enable}; for n in 1 2; do ip address add 2001:db8:$n::1/64 dev to$n nodad; done
        printf '2001:db8:1::10 one.test\\n2001:db8:2::10 two.test\\n' >>/etc/hosts`);
      await onBoth(
        `${enable}; ip address add 2001:db8:$1::10/64 dev wan nodad; ip route add default via 2001:db8:$1::1`,
      );
    },
    advertised: '198.18.N.10',
    publicIpv6: '2001:db8:N::10',
    mtu: 1370,
    prints: /advertises +198.18.1.10 \(SSH connects to 2001:db8:1::10\)/,
  },
  {
    name: '[SET31] hosts that share a VPN with a policy table and MTU 1280 form a cluster over it',
    build: ({ onBoth }) =>
      onBoth(`ip link add vpn0 up mtu 1280 type vxlan id 1 remote 198.18.$2.10 dstport 41641
        ip address add 100.64.0.$1/32 dev vpn0
        ip route add 100.64.0.$2 dev vpn0 table 52; ip rule add lookup 52 priority 5270`),
    advertised: '100.64.0.N',
    mtu: 1230,
    prints: /shares a private network with the manager/,
  },
  {
    name: '[SET34] set-up opens the cluster ports in ufw, only between the nodes',
    addsManager: true,
    // The rules for clients are the user's; those between the nodes are not.
    build: ({ onBoth }) =>
      onBoth(`cp -r ${UFW_DIRECTORY}/etc ${UFW_DIRECTORY}/usr /
        ufw logging off; ufw allow 22,443,8081,8082/tcp; ufw --force enable`),
    advertised: '198.18.N.10',
    mtu: 1370,
    prints: /ran on one.test: ufw allow proto udp from 198.18.2.10 to any port 7947,7948/,
    async further({ laptop, one, skein, onBoth }) {
      const stranger = await laptop.try('timeout', '2', 'bash', '-c', ': </dev/tcp/one.test/2377');
      assert.equal(stranger.code, 124);
      const rule = 'proto udp from 198.18.2.10 to any port 7947,7948';
      await one.sh(`ufw deny ${rule}`);
      await skein(ADD, 1);
      await one.sh(`ufw delete deny ${rule}`);
      const [, advice = 'false'] =
        /^ +UDP.*"(ufw .*)"/m.exec(await skein(`${ADD} --no-open-ufw`, 1)) ?? [];
      await one.sh(advice);
      await onBoth('ufw reload');
    },
  },
];

/** From each container to the other, and from outside through each node to the other node's task. */
async function checkTraffic({ laptop, onBoth }: RentedHosts, mtu: number): Promise<void> {
  const inTasks = (script: string) =>
    onBoth(`docker exec $(docker ps -q) timeout 20 sh -ec "${script}"`);
  assert.deepEqual(
    await until('the services reach each other', WAIT_MS, () => inTasks('wget -qO- web$2')),
    ['two\n', 'one\n'],
  );
  assert.deepEqual(await inTasks('cat /sys/class/net/eth0/mtu'), [`${mtu}\n`, `${mtu}\n`]);
  await inTasks(`ping -c1 -s${mtu - 28} tasks.web$2; wget -qO- web$2/large | cmp - /www/large`);
  const answers = await until('published ports and routes answer', WAIT_MS, () =>
    laptop.sh(`get() { curl -fsSk -m20 "$@"; }; get one.test:8082; get two.test:8081
      get --connect-to ::one.test: https://web2.test; get --connect-to ::two.test: https://web1.test`),
  );
  assert.equal(answers, 'two\none\ntwo\none\n');
}

const ofBoth = (text: string) => ['1', '2'].map((n) => text.replaceAll('N', n));

for (const lab of LABS) {
  test(lab.name, { skip, timeout: 900_000 }, async (t) => {
    using undo = new Undo();
    const hosts = await rentHosts(undo, lab.prefix ?? '198.18');
    const { laptop, skein, onBoth } = hosts;
    await lab.build?.(hosts);
    await laptop.sh(String.raw`printf '198.18.1.10 one.test\n198.18.2.10 two.test\n' >>/etc/hosts`);
    await laptop.write('compose.yaml', `services:${service(1, 'one')}${service(2, 'two')}\n`);

    let output = await skein(INIT);
    await lab.beforeAdd?.(hosts);
    output += await skein(lab.addsManager === true ? `${ADD} --manager` : ADD);
    t.diagnostic(output);
    await skein('stack deploy -c compose.yaml --resolve-image=never --timeout=3m app');
    await checkTraffic(hosts, lab.mtu);

    assert.match(output, lab.prints);
    assert.match(output, /open between the nodes: TCP 2377, TCP 7947, UDP 7947, UDP 7948/);
    const nodes = await skein('node inspect --pretty one two');
    const shown = (title: string) =>
      Array.from(nodes.matchAll(new RegExp(`${title}:\\s+(.*)`, 'g')), ([, text]) => text);
    assert.deepEqual(shown('Tunnel Address'), ofBoth(lab.advertised));
    assert.deepEqual(
      shown('Public Addresses'),
      ofBoth(['198.18.N.10', lab.publicIpv6 ?? []].flat().join(', ')),
    );
    assert.doesNotMatch((await onBoth('nft list tables')).join(''), /skein_probe/);
    if (lab.further === undefined) return;

    const containers = await onBoth('docker ps -q');
    await lab.further(hosts);
    await checkTraffic(hosts, lab.mtu);
    assert.deepEqual(await onBoth('docker ps -q'), containers);
  });
}
