/** Real firewalls, each in network and mount namespaces that only its test has. */
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../../test/support/long.ts';
import { SUITES, suiteDirectory } from '../../../../../test/support/program-versions.ts';
import { missingCommands } from '../../../../../test/support/run.ts';
import { UFW_DIRECTORY } from '../../../../../test/support/ssh-hosts.ts';
import { run } from '../../../../shared/host/run.ts';

function whyNot(...directories: readonly string[]): string | false {
  if (process.getuid?.() !== 0) return 'a firewall needs root';
  const missing = [
    ...missingCommands('iptables-legacy', 'nft', 'unshare'),
    ...directories.filter((directory) => !existsSync(directory)),
  ];
  return missing.length > 0 && `this machine lacks ${missing.join(', ')}`;
}

const PRELUDE = `
  import assert from 'node:assert/strict';
  import { execSync } from 'node:child_process';
  import { until } from '../../../../../test/support/until.ts';
  import { REAL_TURNS } from '../../../base/kit/turns.ts';
  import { firewallCommand } from '../../../status/problems/network/firewall-commands.ts';
  import { closingTarget } from '../../../../shared/model/networks/docker-user.ts';
  import { dockerUserRules } from './docker-user.ts';
  import { readLegacyIptables, readNftables } from './read.ts';
  import { blockedBy } from './rules.ts';
  import { FirewallWatch } from './watch.ts';
  const sh = (command, input) => execSync('set -e; ' + command, { input });
  const tcp = (...ports) => ports.map((port) => ({ port, protocol: 0 }));
  const udp = (...ports) => ports.map((port) => ({ port, protocol: 1 }));
  const blocked = async (ports) => blockedBy([...(await readNftables()), ...(await readLegacyIptables())], ports);
  const expect = async (ports, numbers) => assert.deepEqual((await blocked(ports)).map(({ port }) => port), numbers);
  async function followAdvice(firewall) {
    for (const [action, ports] of [['allow', tcp(9000, 9001, 9005)], ['deny', udp(9000)]]) {
      const found = await blocked(ports);
      assert.deepEqual(found.map((each) => each.firewall), ports.map(() => firewall));
      sh(firewallCommand(action, found));
      await expect([...ports, ...tcp(9002)], [9002]);
    }
  }
`;

async function onHost(script: string): Promise<void> {
  const node = [process.execPath, '--input-type=module', '-e', PRELUDE + script];
  await run('unshare', ['--net', '--mount', ...node], {
    cwd: import.meta.dirname,
    timeoutMs: 120_000,
  });
}

const installUfw = (backend: string): string => `mount -t tmpfs none /run
  for d in etc usr; do
    cp -r ${UFW_DIRECTORY}/$d /run; mkdir /run/work-$d
    mount -t overlay none -o lowerdir=/$d,upperdir=/run/$d,workdir=/run/work-$d /$d
  done
  sed -i '/^IPT_SYSCTL/d; /^IPT_MODULES/d' /etc/default/ufw
  for name in iptables iptables-restore ip6tables ip6tables-restore; do
    ln -sf xtables-${backend}-multi /usr/sbin/$name
  done`;

for (const backend of ['nft', 'legacy']) {
  if (backend === 'legacy' && !RUNS_LONG) continue;
  test(
    `[FWL1] ufw on iptables-${backend} blocks the ports that it has no rule for`,
    { skip: whyNot(UFW_DIRECTORY) },
    () =>
      onHost(`
      sh(${JSON.stringify(installUfw(backend))});
      sh('ufw limit 22/tcp; ufw allow from 192.0.2.0/24 to any port 81; ufw allow from fd00::/8 to any port 82');
      sh('ufw --force enable');
      await expect(tcp(22, 81, 82, 445, 8080), [445, 8080]);
      await followAdvice('ufw');
      sh('iptables -N DOCKER-USER; iptables -A DOCKER-USER -j DROP');
      const filters = [...(await readNftables()), ...(await readLegacyIptables())];
      const [host] = dockerUserRules(filters, { publish: ['::'], routes: [] }, []);
      const isExposed = (port) => closingTarget(host, { protocol: 0, publishedPort: port, targetPort: 80 });
      assert.deepEqual([22, 81, 8080, 9000].filter(isExposed), [22, 9000]);
      sh('ufw allow in on wg0; ufw allow from 203.0.113.7');
      assert.deepEqual((await blocked(tcp(8080)))[0].exceptions.toSorted(), ['203.0.113.7', 'wg0']);
    `),
  );
}

const NATIVE = `table inet host {
  set web { type inet_service; elements = { 80, 443 }; }
  chain guests { tcp dport 81 accept; }
  chain input {
    type filter hook input priority 0; policy drop;
    ct state vmap { established : accept, related : accept, invalid : drop }
    iif lo accept
    icmp type echo-request limit rate 5/second accept
    ip6 nexthdr icmpv6 accept
    tcp dport @web counter accept comment "do not drop"
    ip saddr 192.0.2.0/24 jump guests
    meta l4proto { tcp, udp } th dport 82-83 accept
    tcp dport 53 accept comment "skein: DNS"
    log prefix "no accept "
  }
}
`;

for (const suite of Object.values(SUITES)) {
  if (suite === SUITES.old && !RUNS_LONG) continue;
  test(
    `[FWL1] native rules are read with the nft of ${suite}`,
    { skip: whyNot(suiteDirectory(suite)) },
    () =>
      onHost(`
      process.env.PATH = '${suiteDirectory(suite)}/bin:' + process.env.PATH;
      sh('cat | nft -f -', ${JSON.stringify(NATIVE)});
      await expect([...tcp(53, 80, 81, 83, 84), ...udp(82, 443)], [53, 84, 443]);
      await followAdvice('nft');
    `),
  );
}

test(
  '[FWL2] a node notices a firewall that is enabled later, and a rule that is added',
  { skip: whyNot() },
  () =>
    onHost(`
    const firewall = new FirewallWatch({ every: (_, run) => REAL_TURNS.every(50, run) }, { publish: [], routes: [] });
    const stop = new AbortController();
    let reported;
    sh('iptables-nft -A INPUT -p tcp --dport 22 -j ACCEPT');
    firewall.setPorts(tcp(22, 9000));
    const watching = firewall.watch({ signal: stop.signal }, () => (reported = firewall.blocked.length));
    await until('the report', 60_000, () => reported === 0);
    sh('iptables-nft -A INPUT -j REJECT');
    await until('the report', 60_000, () => reported === 1);
    firewall.setPorts(tcp(22, 9000, 9001));
    assert.equal(firewall.blocked.length, 2);
    await followAdvice('iptables');
    await until('the report', 60_000, () => reported === 0);
    sh('ip link add wan up type bridge; ip address add 192.0.2.1/24 dev wan; iptables-nft -I INPUT -i wan -j ACCEPT');
    firewall.setPorts(tcp(9002));
    await until('the exception', 60_000, () => firewall.blocked[0]?.exceptions[0] === 'wan');
    sh('ip route add default dev wan');
    await until('the report', 60_000, () => reported === 0);
    stop.abort();
    await assert.rejects(watching);
  `),
);

test(
  '[FWL3] a node without ports reads DOCKER-USER, and the advised rule closes the port',
  { skip: whyNot() },
  () =>
    onHost(`
    import { createServer } from 'node:net';
    import { exposuresOf } from '../../../../shared/client/diagnosis/exposed-ports.ts';
    import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
    sh('mount -t tmpfs none /run; ip netns add client; ip link add wan up type veth peer eth0 netns client');
    sh('ip address add 192.0.2.1/24 dev wan; ip -n client link set eth0 up; ip -n client address add 192.0.2.9/24 dev eth0');
    sh('iptables -N DOCKER-USER; iptables -A DOCKER-USER -i wan -p tcp ! -s 192.0.2.2 -j REJECT');
    createServer((socket) => socket.destroy()).listen(8081).unref();
    const connect = () => sh('ip netns exec client bash -c ": </dev/tcp/192.0.2.1/8081"');
    const firewall = new FirewallWatch({ every: (_, run) => REAL_TURNS.every(50, run) }, { publish: ['::'], routes: [] });
    const stop = new AbortController();
    const watching = firewall.watch({ signal: stop.signal }, () => {});
    const { spec } = Service.create({ spec: { endpoint: { ports: [{ publishedPort: 8081, targetPort: 80 }] } } });
    const exposures = () => exposuresOf(spec, spec.endpoint.ports, {
      nodes: [Node.create({ id: 'a' })],
      reported: [{ nodeId: 'a', dockerUser: firewall.dockerUser }],
    });
    await until('the report', 60_000, () => exposures().length === 1);
    connect();
    sh(exposures()[0].command);
    assert.throws(connect, /refused/);
    await until('its end', 60_000, () => exposures().length === 0);
    stop.abort();
    await assert.rejects(watching);
  `),
);

/** Only the forward chain `own` is the administrator's. The others drop as Docker, firewalld and Skein's tables do. */
const FORWARD_CHAINS = [
  ['inet firewalld', 'filter_FORWARD', 'reject'],
  ['inet skein_a', 'forward', 'drop'],
  [
    'inet office',
    'own',
    'iifname "wan" oifname "br-*" ip saddr != 192.0.2.2 meta l4proto tcp ct original proto-dst != @open counter drop',
  ],
  ['ip docker-bridges', 'filter-FORWARD', 'oifname "docker0" drop'],
].map(
  ([table, chain, rule]) =>
    `table ${table} { chain ${chain} { type filter hook forward priority 0; ${rule}; }; }\n`,
);

test(
  "[FWL7] a host's own forward chain counts once Docker uses nftables, and both advised commands work",
  { skip: whyNot() },
  () =>
    onHost(`
    import { createServer } from 'node:net';
    import { exposuresOf } from '../../../../shared/client/diagnosis/exposed-ports.ts';
    import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
    sh('mount -t tmpfs none /run; ip netns add client; ip link add wan up type veth peer eth0 netns client');
    sh('ip address add 192.0.2.1/24 dev wan; ip -n client link set eth0 up; ip -n client address add 192.0.2.9/24 dev eth0');
    sh('iptables-nft -P FORWARD DROP; iptables-nft -t mangle -P FORWARD DROP; iptables-nft -A INPUT -i lo -j ACCEPT');
    sh('cat | nft -f -', 'table inet office { set open { type inet_service; elements = { 8083 }; }; }');
    sh('cat | nft -f -', 'table inet firewalld { chain filter_INPUT { type filter hook input priority 0; }; }');
    const tables = ${JSON.stringify(FORWARD_CHAINS)};
    const ports = [8081, 8082, 8083].map((publishedPort) => ({ publishedPort, targetPort: 80 }));
    const { spec } = Service.create({ spec: { endpoint: { ports } } });
    const exposures = async () => {
      const filters = (await readNftables()).map((filter) => ({ ...filter, uplinks: ['wan'] }));
      const dockerUser = dockerUserRules(filters, { publish: ['::'], routes: [] }, []);
      const hosts = { nodes: [Node.create({ id: 'a' })], reported: [{ nodeId: 'a', dockerUser }] };
      return exposuresOf(spec, spec.endpoint.ports, hosts);
    };
    sh('cat | nft -f -', tables.slice(0, -1).join(''));
    assert.deepEqual(await exposures(), []);
    sh('cat | nft -f -', tables.at(-1));
    const [first, second, ...others] = await exposures();
    assert.deepEqual(others, []);
    assert.match(sh(first.command).toString(), /saddr != 192.0.2.2/);
    assert.ok(first.reason.length < 450);
    await expect(tcp(8081), []);
    createServer((socket) => socket.destroy()).listen(8081).unref();
    const connect = (seconds) => sh('ip netns exec client timeout ' + seconds + ' bash -c ": </dev/tcp/192.0.2.1/8081"');
    connect(60);
    sh(/with "(.*?)" there/.exec(first.reason)[1]);
    assert.throws(() => connect(0.5));
    assert.deepEqual(await exposures(), [second]);
    sh(/public, run "(.*)"/.exec(second.reason)[1]);
    assert.deepEqual(await exposures(), []);
  `),
);

/** A DNS server with its rules, and a container that queries it. The periodic checks never run. */
const RESOLVER = `
  import { createSocket } from 'node:dgram';
  import { Nftables } from '../../../../shared/host/nftables.ts';
  import { run } from '../../../../shared/host/run.ts';
  import { DnsRedirects, RESOLVER_PORT } from '../../../../workers/mesh/dns-redirects.ts';
  import { DnsFirewall } from '../../../../workers/tasks/executors/docker/networks/dns-firewall.ts';
  import { mock } from 'node:test';
  sh('ip netns add task; ip link add br-1 up type veth peer eth0 netns task; ip address add 10.0.1.1/24 dev br-1');
  sh('ip -n task link set eth0 up; ip -n task address add 10.0.1.2/24 dev eth0');
  const gateway = '10.0.1.1';
  const server = createSocket('udp4', (query, { port, address }) => server.send(query, port, address));
  server.bind(RESOLVER_PORT, gateway).unref();
  mock.timers.enable({ apis: ['setInterval'] });
  const redirects = new DnsRedirects(new Nftables(), assert.fail);
  const firewall = new DnsFirewall({ log: console, hasInterface: () => true });
  mock.timers.reset();
  assert.ok(await redirects.add({ networkId: 'a', gateway, device: 'a' }));
  assert.ok(await firewall.open({ subnet: '10.0.1.0/24', gateway }, 'br-1'));
  const query = 'exec 3<>/dev/udp/10.0.1.1/53; echo x >&3; read -n1 -t$0 <&3';
  const answers = (seconds) =>
    run('ip', ['netns', 'exec', 'task', 'bash', '-c', query, seconds], { timeoutMs: 60_000 }).then(() => true, () => false);
`;

test(
  '[NFT7] DNS rules return after a flush without a periodic check, and ufw needs no repair',
  { skip: whyNot(UFW_DIRECTORY) },
  () =>
    onHost(`
    sh(${JSON.stringify(installUfw('nft'))});
    ${RESOLVER}
    for (const rules of ['table inet host { chain input { type filter hook input priority 0; policy drop; }; }', '']) {
      sh('cat | nft -f -', 'flush ruleset; ' + rules + '\\n');
      await until('an answer', 30_000, () => answers('0.2'));
    }
    // The second flush can fall between the two rules of the first repair.
    await until('both rules', 30_000, () => [/udp.*skein/, /tcp.*skein/].every((rule) => rule.test(sh('iptables -S INPUT'))));
    firewall.close();
    redirects.close();
    for (const command of ['ufw --force enable', 'ufw reload']) {
      sh(command);
      assert.ok(await answers('20'), command);
    }
  `),
);
