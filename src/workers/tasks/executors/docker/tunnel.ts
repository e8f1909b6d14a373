/**
 * The VXLAN interface that connects a bridge of this engine to the same network on other hosts. The mesh programs
 * its entries. It exists as long as its bridge, also while no worker runs.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { run } from '../../../../shared/host/run.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { Plugin } from '../../../../shared/model/plugins.ts';
import { TUNNEL_PLUGIN, WIREGUARD_TUNNEL } from '../../../../shared/model/engines.ts';
import {
  bridgeMtu,
  ETHERNET_MTU,
  HOST_MTU_PLUGIN,
  MTU_OPTION,
} from '../../../../shared/model/network-mtu.ts';
import { isEncrypted, VXLAN_LIST_OPTION } from '../../../../shared/model/networks.ts';
import { TUNNEL_PORT, TUNNEL_PREFIX, tunnelName } from '../../../../shared/model/tunnels.ts';
import type { Network } from '../../../../shared/wire/gen/objects.ts';
import type { ExecutorLog } from '../../../../shared/host/tasks/output.ts';
import { addEncryptedTunnel, canEncrypt, removeUnusedNamespace } from './encrypted-tunnel.ts';
import { clampMss, removeMssClamp } from './mss-clamp.ts';

/** Lower than every VXLAN ID that is allocated to a network. */
const PROBE_ID = 4095;

/** Runs `ip`. Resolves with its output, or with why it failed. */
const ip = (...words: readonly string[]): Promise<{ output: string; problem: string }> =>
  run('ip', words, { timeoutMs: 60_000 }).then(
    (output) => ({ output, problem: '' }),
    (error: unknown) => ({ output: '', problem: whyOf(error) }),
  );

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
export async function fitToHost(network: Network, log: ExecutorLog): Promise<void> {
  const { mtu, fitting } = bridgeMtu(network, await hostMtu());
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
async function recentHostMtu(): Promise<number> {
  const previous =
    describedMtu === undefined ? [] : [sleep(MTU_WAIT_MS, describedMtu, { ref: false })];
  describedMtu = await Promise.race([hostMtu(), ...previous]);
  return describedMtu;
}

/** The plugins with which a node describes its tunnels. */
export async function tunnelPlugins(): Promise<readonly Plugin[]> {
  const means = (await canEncrypt()) ? ['vxlan', WIREGUARD_TUNNEL] : ['vxlan'];
  return [
    ...means.map((name) => ({ type: TUNNEL_PLUGIN, name })),
    { type: HOST_MTU_PLUGIN, name: String(await recentHostMtu()) },
  ];
}

/** The MTU of the default route's interface. */
async function hostMtu(): Promise<number> {
  const { output: route } = await ip('route', 'show', 'default');
  const [, device] = / dev (\S+)/.exec(route) ?? [];
  if (device === undefined) return ETHERNET_MTU;
  const { output } = await ip('link', 'show', 'dev', device);
  return Math.min(ETHERNET_MTU, Number(/ mtu (\d+)/.exec(output)?.[1] ?? ETHERNET_MTU));
}
