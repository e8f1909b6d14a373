/** Clients' addresses in the real kernel, in network and mount namespaces of the test's own. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';

const skip =
  spawnSync('unshare', ['--net', 'nft', 'list', 'tables']).status !== 0 && 'needs root and nft';

/** A container on two networks, with strict reverse path filters and a firewall that denies by default. */
const SET_UP = `
  mount -t tmpfs none /run
  ip link set lo up
  ip netns add task
  for n in 0 1; do
    ip link add br$n up type bridge
    ip address add 10.0.$n.1/24 dev br$n
    ip link add veth$n up master br$n type veth peer name eth$n netns task
    ip -n task address add 10.0.$n.5/24 dev eth$n
    ip -n task link set eth$n up
  done
  ip -n task route add default via 10.0.1.1
  for enter in '' 'nsenter --net=/run/netns/task'; do $enter sysctl -qw net.ipv4.conf.all.rp_filter=1; done
  nft 'table ip test { chain nat { type nat hook postrouting priority 90; }
    chain input { type filter hook input priority 0; policy drop; ct state established,related accept; }; }'
  exec "$@"
`;

/** Answers TCP and UDP with what it sees of the client. */
const TASK = `
  const udp = require('node:dgram').createSocket('udp4').bind(80);
  udp.on('message', (_, { port, address }) => udp.send(address + ' ' + port, port, address));
  require('node:net')
    .createServer((client) => client.on('error', () => {}).resume().end(client.remoteAddress + ' ' + client.remotePort))
    .listen(80, '0.0.0.0', () => console.log('ready'));
  process.stdin.resume().on('end', () => process.exit());
`;

const from = (path: string): string => JSON.stringify(import.meta.resolve(path));

const HOST = `
  import { execFileSync, spawn } from 'node:child_process';
  import { once } from 'node:events';
  import { PassThrough } from 'node:stream';
  import { text } from 'node:stream/consumers';
  import { clientAddressProblem, clientOf } from ${from('./client-address.ts')};
  import { Backends } from ${from('./core/backends.ts')};
  import { framed } from ${from('./datagrams.ts')};
  import { Dialler } from ${from('./dial.ts')};
  import { Peers } from ${from('./peers.ts')};
  await once(spawn('nsenter', ['--net=/run/netns/task', process.execPath, '-e', ${JSON.stringify(TASK)}]).stdout, 'data');
  const returnPath = { host: '10.0.1.5', gateway: '10.0.1.1', subnets: ['10.0.0.5/24', '10.0.1.5/24'] };
  const backends = new Backends(() => 'n');
  const ports = [[0, 80], [1, 80], [0, 81]].map(([protocol, port]) => ({ protocol, target: port, host: '10.0.0.5', port, returnPath }));
  backends.open({ taskId: 't', serviceId: 's', ports });
  const dialler = new Dialler(backends, new Peers(() => undefined));
  const dial = (protocol, address, target = 80) =>
    dialler.here({ serviceId: 's', protocol, target, client: address && { address, port: 5555 } });
  const shown = (answer) => String(answer).replace(/ (?!5555)\\d+$/, ' other');
  async function tcp(address) {
    const answers = new PassThrough();
    const socket = await dial(0, address);
    socket.passTo(answers, () => {});
    const answer = await text(answers);
    await once(socket.end(), 'close');
    return shown(answer);
  }
  async function udp(stream) {
    stream.write(framed(Buffer.of(0)));
    return shown((await once(stream, 'data'))[0].subarray(2));
  }
  const run = (program, ...args) => execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' });
  const entries = (address) => run('conntrack', '-L', '--reply-dst', address).split('\\n').length - 1;
  const seen = { problem: clientAddressProblem(), tcp: [] };
  for (const address of ['203.0.113.9', '203.0.113.9', '127.0.0.1', '10.0.0.9', undefined]) seen.tcp.push(await tcp(address));
  seen.ipv6 = [];
  for (const address of ['2001:db8:1::1', '2001:db8:1::2', '2001:db8:2::1', '::1', 'fd00::1', 'fe80::1%eth0'])
    seen.ipv6.push((await tcp(clientOf(address, 5555)?.address)).split(' ')[0]);
  seen.refused = [(await dial(0, '203.0.113.10', 81)) === undefined, entries('203.0.113.10')];
  const flow = await dial(1, '203.0.113.11');
  seen.udp = [await udp(flow)];
  run('conntrack', '-D', '-p', 'udp');
  let nowMs = performance.now() + 2000;
  performance.now = () => nowMs;
  seen.udp.push(await udp(flow), entries('203.0.113.11'));
  flow.destroy();
  seen.udp.push(entries('203.0.113.11'));
  // A new network, with Docker's rule for a container on it.
  run('ip', 'link', 'add', 'br-0123456789ab', 'up', 'type', 'bridge');
  run('ip', 'address', 'add', '10.0.2.1/24', 'dev', 'br-0123456789ab');
  run('nft', 'table ip raw { chain raw { type filter hook prerouting priority -300; iifname != "br-0123456789ab" ip daddr 10.0.2.5 drop; }; }');
  nowMs += 1000;
  seen.container = [await tcp('10.0.2.5'), await udp(await dial(1, '10.0.2.5')), await tcp('10.0.3.5')];
  // Without its entry, each new connection meets the task's TIME_WAIT of the one before.
  seen.reused = new Set();
  for (let count = 0; count < 20; count += 1) {
    seen.reused.add(await tcp('203.0.113.13'));
    run('conntrack', '-D', '--reply-dst', '203.0.113.13');
  }
  seen.reused = [...new Set([...seen.reused].map((answer) => answer.split(' ')[0]))];
  run('nft', 'flush', 'ruleset');
  seen.flushed = [(await dial(0, '203.0.113.14')) === undefined];
  nowMs += 9000;
  seen.flushed.push(await tcp('203.0.113.14'));
  run('sysctl', '-w', 'net.ipv4.tcp_fastopen=0');
  seen.unable = [clientAddressProblem(), await tcp('203.0.113.12')];
  console.log(JSON.stringify(seen));
  process.exit();
`;

test(
  "[MSH41] [MSH42] [MSH43] a task sees the client's address wherever its replies return",
  { skip },
  () => {
    const host = [process.execPath, '--input-type=module', '-e', HOST];
    const output = execFileSync(
      'unshare',
      ['--net', '--mount', 'sh', '-ec', SET_UP, 'sh', ...host],
      {
        encoding: 'utf8',
        timeout: 120_000,
      },
    );
    assert.deepEqual(JSON.parse(output), {
      problem: '',
      tcp: [
        '203.0.113.9 5555',
        '203.0.113.9 other',
        '10.0.0.1 other',
        '10.0.0.1 other',
        '10.0.0.1 other',
      ],
      ipv6: ['246.46.167.211', '246.46.167.211', '245.32.186.114', ...Array(3).fill('10.0.0.1')],
      container: ['10.0.0.1 other', '10.0.0.1 other', '10.0.3.5 5555'],
      refused: [true, 0],
      reused: ['203.0.113.13'],
      flushed: [true, '10.0.1.1 other'],
      udp: ['203.0.113.11 5555', '203.0.113.11 5555', 1, 0],
      unable: ['TCP Fast Open is off; set the sysctl net.ipv4.tcp_fastopen to 1', '10.0.1.1 other'],
    });
  },
);
