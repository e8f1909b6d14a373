/** Resets in the real kernel, in network and mount namespaces of the test's own. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';

const skip =
  spawnSync('unshare', ['--net', 'nft', 'list', 'tables']).status !== 0 && 'needs root and nft';

/** The virtual IP 10.0.0.2 leads to the tasks 10.0.0.20 and 10.0.0.21 by port, and drops other connections. */
const SET_UP = `
  mount -t tmpfs none /run
  ip link set lo up
  for bridge in br0 br1; do ip link add $bridge up type bridge; done
  for last in 2 20 21; do ip address add 10.0.0.$last/24 dev br0; done
  container() {
    ip netns add $1
    ip link add $1 up master $2 type veth peer name eth0 netns $1
    ip -n $1 address add 10.0.0.$3/24 dev eth0
    ip -n $1 link set eth0 up
  }
  container client br0 50
  container stranger br1 51
  nft 'table ip test { chain nat { type nat hook prerouting priority -110;
    ip daddr 10.0.0.2 tcp dport 20 dnat to 10.0.0.20:80; ip daddr 10.0.0.2 tcp dport 21 dnat to 10.0.0.21:80; ip daddr 10.0.0.2 drop; }; }'
  exec "$@"
`;

/** Prints a line when its connections are made. At the end of its input, prints how each kind has fared. */
const CLIENT = `
  import { once } from 'node:events';
  import { connect } from 'node:net';
  const sockets = [];
  const open = (kind, host, port) => {
    const socket = connect({ host, port, allowHalfOpen: true }).on('error', () => {}).resume();
    sockets.push([kind, socket]);
    return socket;
  };
  const connected = async (...target) => { const socket = open(...target); await once(socket, 'connect'); return socket; };
  open('connecting', '10.0.0.2', 22);
  if (process.argv[1] === 'client') {
    for (let count = 0; count < 400; count += 1) await connected('idle', '10.0.0.2', 20);
    await connected('IPv6 socket', '::ffff:10.0.0.2', 20);
    await connected('direct', '10.0.0.20', 80);
    (await connected('half-closed', '10.0.0.2', 20)).end();
    (await connected('sending', '10.0.0.2', 20)).write(Buffer.alloc(1 << 24));
    await connected('other task', '10.0.0.2', 21);
  }
  console.log('open');
  await once(process.stdin.resume(), 'end');
  await new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
  console.log([...new Set(sockets.map(([kind, { errored }]) => kind + ': ' + (errored?.code ?? 'kept')))].join('\\n'));
  process.exit();
`;

const HOST = `
  import { spawn } from 'node:child_process';
  import { once } from 'node:events';
  import { connect, createServer } from 'node:net';
  import { kernel } from ${JSON.stringify(import.meta.resolve('./bridge-device.ts'))};
  await once(createServer({ pauseOnConnect: true }, (socket) => socket.on('error', () => {})).listen(80), 'listening');
  const children = ['client', 'stranger'].map((name) =>
    spawn('nsenter', ['--net=/run/netns/' + name, process.execPath, '--input-type=module', '-e', ${JSON.stringify(CLIENT)}, name], { stdio: ['pipe', 'pipe', 'inherit'] }));
  const proxy = connect({ host: '10.0.0.20', port: 80, localAddress: '10.0.0.21' }).resume();
  await Promise.all([once(proxy, 'connect'), ...children.map(({ stdout }) => once(stdout, 'data'))]);
  const failed = once(proxy, 'error');
  await kernel.resetSockets('br0', (socket) =>
    socket.synRetryMs !== undefined || (socket.remoteAddress === '10.0.0.2' ? kernel.translated(socket)?.to : socket.remoteAddress) === '10.0.0.20');
  for (const child of children) {
    child.stdin.end();
    process.stdout.write((await once(child.stdout, 'data'))[0]);
  }
  console.log('host: ' + (await failed)[0].code);
  process.exit();
`;

test(
  "[VIP9] [VIP10] the selected sockets of a bridge's containers and of the host fail, and no others",
  { skip },
  () => {
    const host = [process.execPath, '--input-type=module', '-e', HOST];
    const words = [
      '--net',
      '--mount',
      '--pid',
      '--fork',
      '--mount-proc',
      '--kill-child',
      'sh',
      '-ec',
      SET_UP,
      'sh',
      ...host,
    ];
    const output = execFileSync('unshare', words, {
      encoding: 'utf8',
      timeout: 120_000,
      killSignal: 'SIGKILL',
    });
    assert.deepEqual(output.trim().split('\n'), [
      ...['connecting', 'idle', 'IPv6 socket', 'direct', 'half-closed', 'sending'].map(
        (kind) => `${kind}: ECONNABORTED`,
      ),
      'other task: kept',
      'connecting: kept',
      'host: ECONNABORTED',
    ]);
  },
);
