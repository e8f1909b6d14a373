/**
 * VXLAN interfaces for encrypted networks. An interface keeps its UDP socket in the network namespace where it was
 * created. These are created in a namespace whose only route is the WireGuard interface that the mesh puts there,
 * so their packets leave the host encrypted or not at all, and packets in the clear cannot reach them.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readlinkSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { TUNNEL_PREFIX, wireGuardNames } from '../../../../shared/model/tunnels.ts';

const run = promisify(execFile);

/** An abstract socket: there is one for each network namespace, and it is released when its process dies. */
const LOCK = { path: '\0skein-encrypted-tunnels', tries: 600, periodMs: 50 } as const;
const OWN_NAMESPACE = '/proc/self/ns/net';

const names = (): ReturnType<typeof wireGuardNames> => wireGuardNames(readlinkSync(OWN_NAMESPACE));

const succeeds = (command: string, ...args: readonly string[]): Promise<boolean> =>
  run(command, args).then(
    () => true,
    () => false,
  );

let isAvailable = false;

/**
 * Whether this host has `wg` and WireGuard, and this process may create network namespaces. Only a yes is
 * remembered, so installing WireGuard needs no restart.
 */
export async function canEncrypt(): Promise<boolean> {
  if (!isAvailable && (await probe())) isAvailable = true;
  return isAvailable;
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

/**
 * Creates the interface on the host, unless it exists.
 *
 * @param type the arguments of `ip link add` from `type` on
 */
export async function addEncryptedTunnel(name: string, type: readonly string[]): Promise<void> {
  await using held = new AsyncDisposableStack();
  held.use(await lock());
  if (await succeeds('ip', 'link', 'show', name)) return;
  const { namespace, path } = names();
  if (!(await succeeds('nsenter', `--net=${path}`, 'true'))) {
    // In a restarted container the file is left without its namespace.
    if (existsSync(path)) await run('ip', ['netns', 'del', namespace]);
    await run('ip', ['netns', 'add', namespace]);
  }
  const add = ['ip', 'link', 'add', name, 'netns', String(process.pid), ...type];
  await run('nsenter', [`--net=${path}`, ...add]);
}

/** Deletes the namespace, and the WireGuard interface with it, once no tunnel uses it. */
export async function removeUnusedNamespace(): Promise<void> {
  if (!existsSync(OWN_NAMESPACE) || !existsSync(names().path)) return;
  await using held = new AsyncDisposableStack();
  held.use(await lock());
  const { device, namespace, path } = names();
  const { stdout } = await run('ip', ['-o', 'link', 'show', 'type', 'vxlan']);
  const isUsed = new RegExp(`^\\d+: ${TUNNEL_PREFIX}.* link-netns`, 'm').test(stdout);
  if (isUsed || !existsSync(path)) return;
  // Frees the UDP port at once. A host without peers has no such interface.
  await succeeds('nsenter', `--net=${path}`, 'ip', 'link', 'del', device);
  await run('ip', ['netns', 'del', namespace]);
}
