/**
 * VXLAN interfaces for encrypted networks. An interface keeps its UDP socket in the network namespace where it was
 * created. These are created in a namespace whose only route is the WireGuard interface that the mesh puts there,
 * so their packets leave the host encrypted or not at all, and packets in the clear cannot reach them.
 */
import { once } from 'node:events';
import { existsSync, readlinkSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { run } from '../../../../../shared/host/run.ts';
import { TUNNEL_PREFIX, wireGuardNames } from '../../../../../shared/model/networks/tunnels.ts';

const LIMITS = { timeoutMs: 60_000 };

/** An abstract socket: there is one for each network namespace, and it is released when its process dies. */
const LOCK = { path: '\0skein-encrypted-tunnels', tries: 600, periodMs: 50 } as const;
const OWN_NAMESPACE = '/proc/self/ns/net';

const names = (): ReturnType<typeof wireGuardNames> => wireGuardNames(readlinkSync(OWN_NAMESPACE));

const succeeds = (command: string, ...args: readonly string[]): Promise<boolean> =>
  run(command, args, LIMITS).then(
    () => true,
    () => false,
  );

let probed: Promise<boolean> | undefined;

/**
 * Whether this host has `wg` and WireGuard, and this process may create network namespaces. The answer holds until
 * the worker restarts, which is when existing bridges get their tunnels.
 */
export function canEncrypt(): Promise<boolean> {
  probed ??= probe();
  return probed;
}

async function probe(): Promise<boolean> {
  if (!(await succeeds('wg', '--version'))) return false;
  const isolated = (...command: readonly string[]): Promise<boolean> =>
    succeeds('unshare', '--net', '--mount', ...command);
  if (await isolated('ip', 'link', 'add', 'probe', 'type', 'wireguard')) return true;
  return existsSync('/dev/net/tun') && isolated('wireguard-go', '--version');
}

/** Excludes the other threads and workers of this host. */
async function lock(): Promise<Server> {
  for (let tries = 1; ; tries += 1) {
    const server = createServer((socket) => socket.destroy());
    try {
      await once(server.listen(LOCK.path), 'listening');
      return server;
    } catch (error) {
      if (tries === LOCK.tries) throw error;
      await sleep(LOCK.periodMs);
    }
  }
}

/** The tunnels whose socket is in another network namespace. */
async function encryptedTunnels(): Promise<readonly string[]> {
  const stdout = await run('ip', ['-o', 'link', 'show', 'type', 'vxlan'], LIMITS);
  const tunnel = new RegExp(`^\\d+: (${TUNNEL_PREFIX}\\w+).* link-netns`, 'gm');
  return Array.from(stdout.matchAll(tunnel), ([, name = '']) => name);
}

/**
 * Creates the interface on the host, unless it exists.
 *
 * @param type the arguments of `ip link add` from `type` on
 */
export async function addEncryptedTunnel(name: string, type: readonly string[]): Promise<void> {
  await using held = new AsyncDisposableStack();
  held.use(await lock());
  const { namespace, path } = names();
  if (!(await succeeds('nsenter', `--net=${path}`, 'true'))) {
    // An earlier worker with a mount namespace of its own, as in a container, has left a namespace that is out of reach.
    for (const tunnel of await encryptedTunnels()) await succeeds('ip', 'link', 'del', tunnel);
    if (existsSync(path)) await run('ip', ['netns', 'del', namespace], LIMITS);
    await run('ip', ['netns', 'add', namespace], LIMITS);
  }
  if (await succeeds('ip', 'link', 'show', name)) return;
  const add = ['ip', 'link', 'add', name, 'netns', String(process.pid), ...type];
  await run('nsenter', [`--net=${path}`, ...add], LIMITS);
}

/** Deletes the namespace, and the WireGuard interface with it, once no tunnel uses it. */
export async function removeUnusedNamespace(): Promise<void> {
  if (!existsSync(OWN_NAMESPACE) || !existsSync(names().path)) return;
  await using held = new AsyncDisposableStack();
  held.use(await lock());
  const { device, namespace, path } = names();
  if ((await encryptedTunnels()).length > 0 || !existsSync(path)) return;
  // Frees the UDP port at once. A host without peers has no such interface.
  await succeeds('nsenter', `--net=${path}`, 'ip', 'link', 'del', device);
  await run('ip', ['netns', 'del', namespace], LIMITS);
}
