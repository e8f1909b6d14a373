/**
 * What a third host can read and send between two nodes on public addresses. A network that has opted out of encryption
 * shows that the capture and the packets would find a leak.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { macOf } from '../../src/shared/model/networks/tunnels.ts';
import type { SshHost } from '../support/ssh-hosts.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 120_000;

/** `one` has the image `busybox`, and `two` has `node`. */
type Lab = Readonly<Record<'laptop' | 'one' | 'two', SshHost>> & {
  readonly skein: (...words: readonly string[]) => Promise<string>;
};

const STACK = `services:
  echo:
    image: node:26-alpine
    command:
      - node
      - -e
      - |
        http.createServer((request, response) => response.end(request.url)).listen(80);
        dgram.createSocket('udp4', (data) => console.log(String(data))).bind(9000);
    ports: ['8088:80']
    networks: [default, plain]
    x-skein: { routes: [echo.test] }
    deploy: { placement: { constraints: [node.hostname==two] }, update_config: { monitor: 1s } }
  client:
    image: busybox
    entrypoint: [sleep, '900']
    networks: [default, plain]
    deploy: { placement: { constraints: [node.hostname==one] }, update_config: { monitor: 1s } }
networks:
  plain: { driver_opts: { com.skein.unencrypted: 'true' } }
`;

/** Sends a datagram to a container through a tunnel of the sender's own. */
const SEND = `set -e; vni=$1 from=$2 node=$3 container=$4 mac=$5 text=$6
ip link add probe type vxlan id $vni local $from remote $node dstport 7947
ip address add \${container%.*}.250/24 dev probe; ip link set probe up
ip neighbour add $container lladdr $mac dev probe
bash -c "printf $text >/dev/udp/$container/9000"
ip link del probe`;

/** Hides `wg` until a stand-in for apt-get is asked for its package. */
export async function withoutWireGuardTools(host: SshHost): Promise<void> {
  await host.sh('mv "$(command -v wg)" /usr/lib/wg');
  const aptGet = `#!/bin/sh
case "$*" in
  *'-s install'*wireguard-tools) echo 'Inst wireguard-tools (1.0 Debian)';;
  *install*wireguard-tools) mv /usr/lib/wg /usr/bin/wg;;
esac
`;
  await host.write('/usr/bin/apt-get', aptGet, '755');
}

async function deploy({ laptop, two, skein }: Lab) {
  await laptop.write('privacy/compose.yaml', STACK);
  await skein(
    'stack',
    'deploy',
    '-c',
    'privacy/compose.yaml',
    '--resolve-image=never',
    '--timeout=5m',
    'privacy',
  );
  const echo = (await two.sh('docker ps -qf name=privacy_echo')).trim();
  const addresses = await two.sh(
    'docker inspect -f "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}" $1',
    echo,
  );
  async function placeOn(network: string): Promise<Record<'vni' | 'address', string>> {
    const text = await skein('network', 'inspect', `privacy_${network}`);
    const prefix = /(\d+\.\d+\.\d+\.)0\/24/.exec(text)?.[1] ?? assert.fail(text);
    return {
      vni: /vxlanid_list\D+(\d+)/.exec(text)?.[1] ?? assert.fail(text),
      address:
        addresses.split(' ').find((each) => each.startsWith(prefix)) ?? assert.fail(addresses),
    };
  }
  return { echo, places: { default: await placeOn('default'), plain: await placeOn('plain') } };
}

export async function checkPrivacy(t: TestContext, lab: Lab): Promise<void> {
  const { laptop, one, two } = lab;
  const { echo, places } = await deploy(lab);

  await t.test('[CTL130] a capture between the nodes shows no application data', async () => {
    await two.sh(
      'tcpdump -i eth0 -Z root --immediate-mode -Uw /run/capture host $1 >/dev/null 2>&1 & echo $! >/run/capture.pid',
      one.address,
    );
    await until(
      'tcpdump has started',
      WAIT_MS,
      async () => (await two.try('test', '-e', '/run/capture')).code === 0,
    );
    const inClient = 'docker exec $(docker ps -qf name=privacy_client) wget -qO- http:/';
    for (const [way, host, command] of [
      ['service', one, `${inClient}/${places.default.address}`],
      ['port', laptop, `curl -sS -m 20 http://${one.address}:8088`],
      ['route', laptop, `curl -sSk -m 20 --resolve echo.test:443:${one.address} https://echo.test`],
      ['plain', one, `${inClient}/${places.plain.address}`],
    ] as const) {
      const path = `/marked-${way}-`;
      await until(
        `a response by ${way}`,
        WAIT_MS,
        async () => (await host.sh(command + path)) === path,
      );
    }
    const seen = await until('the capture has the last request', WAIT_MS, async () => {
      const marks = await two.sh('grep -ao "marked-[a-z]*" /run/capture | sort -u');
      return marks.includes('plain') && marks;
    });
    await two.sh('kill $(cat /run/capture.pid)');
    assert.equal(seen, 'marked-plain\n');
  });

  await t.test('[MSH31] the mesh port answers a node, and not a third host', async () => {
    const handshake = 'curl -vk -m $2 https://$1:7947 2>&1 || true';
    assert.match(await one.sh(handshake, two.address, '60'), /Server hello/);
    assert.doesNotMatch(await laptop.sh(handshake, two.address, '2'), /Server hello/);
  });

  await t.test(
    "[MSH33] a third host cannot send to a container, also with a node's address",
    async (own) => {
      await two.sh('nft delete table inet skein_sources');
      await until('the rules are back', WAIT_MS, () => two.sh('nft list table inet skein_sources'));
      // The laptop must not answer or announce the node's address on the link.
      await laptop.sh(
        'cd /proc/sys/net/ipv4/conf/all; echo 1 >arp_ignore; echo 2 >arp_announce; ip address add $1/32 dev lo',
        one.address,
      );
      own.after(() => laptop.sh('ip address del $1/32 dev lo', one.address));
      const received = await until('the last datagram has arrived', WAIT_MS, async () => {
        for (const [sender, from] of Object.entries({ own: laptop.address, forged: one.address })) {
          for (const [network, { vni, address }] of Object.entries(places)) {
            await laptop.sh(
              SEND,
              vni,
              from,
              two.address,
              address,
              macOf(address),
              `${sender}-${network}`,
            );
          }
        }
        const lines = await two.sh('docker logs $1 | sort -u', echo);
        return lines.includes('forged-plain') && lines;
      });
      assert.equal(received, 'forged-plain\n');
    },
  );
}
