/**
 * The VXLAN interface that connects a bridge of this engine to the same network on other hosts. The mesh programs
 * its entries. It exists as long as its bridge, also while no worker runs.
 */
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { run } from '../../../../../shared/host/run.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import type { Plugin } from '../../../../../shared/model/nodes/plugins.ts';
import { isLoopback, WIREGUARD_TUNNEL } from '../../../../../shared/model/nodes/engines.ts';
import {
  bridgeMtu,
  ETHERNET_MTU,
  MTU_OPTION,
} from '../../../../../shared/model/networks/network-mtu.ts';
import { isEncrypted, VXLAN_LIST_OPTION } from '../../../../../shared/model/networks/networks.ts';
import {
  TUNNEL_PORT,
  TUNNEL_PREFIX,
  tunnelName,
} from '../../../../../shared/model/networks/tunnels.ts';
import type { Network } from '../../../../../shared/wire/gen/objects.ts';
import type { ExecutorLog } from '../../../../../shared/host/tasks/output.ts';
import { FACTS } from '../../../../../shared/model/nodes/facts.ts';
import { addEncryptedTunnel, canEncrypt, removeUnusedNamespace } from './encrypted-tunnel.ts';
import { clampMss, removeMssClamp } from './mss-clamp.ts';
import { askIp } from './routing.ts';

/** Lower than every VXLAN ID that is allocated to a network. */
const PROBE_ID = 4095;
const IP_TIMEOUT_MS = 60_000;

/** Runs `ip`. Resolves with its output, or with why it failed. */
const ip = (...words: readonly string[]): Promise<{ output: string; problem: string }> =>
  run('ip', words, { timeoutMs: IP_TIMEOUT_MS }).then(
    (output) => ({ output, problem: '' }),
    (error: unknown) => ({ output: '', problem: whyOf(error) }),
  );

/** Empty if `ip` fails, as it does for an unreachable address. */
const show = (...words: readonly string[]): Promise<string> =>
  askIp(words, '', IP_TIMEOUT_MS).catch(() => '');

const vxlan = (id: string | number): readonly string[] =>
  `type vxlan id ${id} dstport ${TUNNEL_PORT} nolearning proxy`.split(' ');

/** Tunnels need root, the `ip` command and a kernel with VXLAN. */
export async function canTunnel(): Promise<boolean> {
  const name = `${TUNNEL_PREFIX}-probe`;
  const { problem } = await ip('link', 'add', name, ...vxlan(PROBE_ID));
  if (problem === '') await ip('link', 'del', name);
  // Another thread or worker is probing at the same time.
  return problem === '' || /exists/.test(problem);
}

/** The network's VXLAN id. */
function networkNumber({ driverState }: Network): string | undefined {
  const [id = ''] = (driverState?.options[VXLAN_LIST_OPTION] ?? '').split(',');
  return /^\d+$/.test(id) ? id : undefined;
}

/**
 * Resolves with the name of the tunnel, or why there is none. An encrypted network has none on a host that cannot
 * encrypt, which is no problem: placement keeps the network to that host.
 */
export async function openTunnel(
  network: Network,
  bridge: string,
): Promise<{ readonly name: string; readonly problem: string }> {
  const number = networkNumber(network);
  const isPlain = !isEncrypted(network.spec);
  if (number === undefined || !(isPlain || (await canEncrypt()))) return { name: '', problem: '' };
  const name = tunnelName(network.id);
  const first = isPlain
    ? (await ip('link', 'add', name, 'master', bridge, ...vxlan(number))).problem
    : await addEncryptedTunnel(name, vxlan(number)).then(() => '', whyOf);
  // It may exist from an earlier run, or be another worker's.
  const { problem } = await ip('link', 'set', name, 'master', bridge, 'up');
  return problem === '' ? { name, problem } : { name: '', problem: first || problem };
}

export async function closeTunnel(networkId: string): Promise<void> {
  await ip('link', 'del', tunnelName(networkId));
  await removeUnusedNamespace();
  await removeMssClamp(networkId);
}

/** The engine's option for the MTU of the network's bridge. */
export async function sizeOptions(network: Network): Promise<Record<string, string>> {
  return { [MTU_OPTION]: String(bridgeMtu(network, await hostMtu()).mtu) };
}

/** Makes TCP work on a network whose MTU is too large for this host, and warns about other protocols. */
export async function fitToHost(
  network: Network,
  log: ExecutorLog,
  clusterHosts: readonly string[] = [],
): Promise<void> {
  const { mtu } = bridgeMtu(network, await hostMtu());
  const { fitting } = bridgeMtu(network, await hostMtu(clusterHosts));
  if (mtu <= fitting) return;
  const problem = await clampMss(network, fitting).then(() => undefined, whyOf);
  log.warn(
    { network: network.spec.annotations.name, mtu, fitting, ...(problem && { problem }) },
    `the network's MTU is too large for this host, so full ${problem ? '' : 'UDP '}packets depend on fragmentation; recreate the network`,
  );
}

/** Well below the time after which a missing description counts as an outage of the engine. */
const MTU_WAIT_MS = 2000;
let describedMtu: number | undefined;

/** The host's MTU, or the previous one if `ip` is slow. */
async function recentHostMtu(clusterHosts: readonly string[]): Promise<number> {
  const previous =
    describedMtu === undefined ? [] : [sleep(MTU_WAIT_MS, describedMtu, { ref: false })];
  describedMtu = await Promise.race([hostMtu(clusterHosts), ...previous]);
  return describedMtu;
}

/** The plugins with which a node describes its tunnels. */
export async function tunnelPlugins(
  clusterHosts: readonly string[] = [],
): Promise<readonly Plugin[]> {
  const means = (await canEncrypt()) ? ['vxlan', WIREGUARD_TUNNEL] : ['vxlan'];
  return [
    ...means.map((name) => ({ type: FACTS.tunnel, name })),
    { type: FACTS.hostMtu, name: String(await recentHostMtu(clusterHosts)) },
  ];
}

/** The route to a host as `ip` prints it, or the interface of an own address. Empty if there is neither. */
async function routeTo(host: string): Promise<string> {
  const unresolved = { address: '' };
  const { address } = await Promise.race([
    lookup(host, 4).catch(() => unresolved),
    sleep(MTU_WAIT_MS, unresolved, { ref: false }),
  ]);
  if (['', '0.0.0.0', '::'].includes(address) || isLoopback(address)) return '';
  const own = Object.entries(networkInterfaces()).find(([, all]) =>
    all?.some((each) => each.address === address),
  );
  return own === undefined ? await show('route', 'get', address) : ` dev ${own[0]}`;
}

/** The smallest MTU of the default route, which containers use too, and of the routes to these hosts. */
async function hostMtu(clusterHosts: readonly string[] = []): Promise<number> {
  const routes = await Promise.all(Array.from(new Set(clusterHosts), routeTo));
  const byDefault = await show('route', 'show', 'default');
  const devices = new Set(
    [byDefault, ...routes].flatMap((route) => / dev (\S+)/.exec(route)?.[1] ?? []),
  );
  const links = await Promise.all(
    Array.from(devices, (device) => show('link', 'show', 'dev', device)),
  );
  // An MTU that the kernel has only learned expires, and each change would start a new session.
  const lasting = [...links, ...routes.filter((route) => !route.includes(' expires '))];
  return Math.min(
    ETHERNET_MTU,
    ...lasting.map((text) => Number(/ mtu (?:lock )?(\d+)/.exec(text)?.[1] ?? ETHERNET_MTU)),
  );
}
