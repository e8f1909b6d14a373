/** Connects a command to the cluster, through the manager's control socket. */
import assert from 'node:assert/strict';
import { accessSync } from 'node:fs';
import type { WithAccess } from '../../shared/client/access.ts';
import type { Cluster, WithUploads } from '../../shared/client/cluster.ts';
import { Channel } from '../cluster/rpc/client.ts';
import { clusterOver } from '../cluster/rpc/cluster.ts';
import { DialError } from '../../shared/rpc/errors.ts';
import { CommandError } from './command-error.ts';
import { commandHeaders } from './named-stack.ts';
import type { Reached, Remote } from '../cluster/ssh/dialer.ts';
import { isRemoteSocket, remoteOf } from './remote/selection.ts';
import { checkedControl } from '../../shared/client/features.ts';

export type Clients = Cluster & WithAccess & WithUploads;

/** No manager is listening on the socket. */
export class NoManagerError extends CommandError {}

const clientsOf = (channel: Channel): Clients =>
  clusterOver(channel.withHeaders(commandHeaders()), checkedControl(clusterOver(channel)));

/**
 * Like `withCluster`, over SSH. `reached` returns the host of the latest connection.
 *
 * @throws NoManagerError with the reason for each address
 */
export async function withRemote<T>(
  remote: Remote,
  use: (cluster: Clients, reached: () => Reached) => Promise<T>,
): Promise<T> {
  const { SshDialer } = await import('../cluster/ssh/dialer.ts');
  using dialer = new SshDialer(remote);
  using channel = new Channel(dialer.target);
  try {
    await dialer.connect();
    return await use(clientsOf(channel), () => dialer.reached ?? assert.fail('not connected'));
  } catch (error) {
    if (!(error instanceof DialError)) throw error;
    throw new NoManagerError(error.lines);
  }
}

/**
 * Calls `use` with the clients of the manager at this socket, then closes the connection.
 *
 * @param socketPath a path, or a remote cluster as `select` returns it
 * @throws NoManagerError with the socket's path and how to start a manager
 */
export async function withCluster<T>(
  socketPath: string,
  use: (cluster: Clients) => Promise<T>,
): Promise<T> {
  if (isRemoteSocket(socketPath)) {
    const { besideCommand } = await import('./remote/follow-managers.ts');
    return withRemote(await remoteOf(socketPath), (cluster, reached) =>
      besideCommand(socketPath, cluster, reached(), () => use(cluster)),
    );
  }
  socketIsThere(socketPath);
  using channel = new Channel({ to: 'socket', path: socketPath });
  try {
    return await use(clientsOf(channel));
  } catch (error) {
    if (!(error instanceof DialError)) throw error;
    if (error.message.includes('EACCES')) throw notAllowed(socketPath);
    const reason = explained(error.failures[0]?.reason ?? '');
    throw new NoManagerError(
      `cannot connect to the manager at ${socketPath} (${reason}). ${HOW_TO_START}`,
    );
  }
}

/** Like `withCluster`, but SSH never prompts, and the login counts toward the first call's time limit. */
export async function withClusterInBatch<T>(
  socketPath: string,
  use: (cluster: Clients) => Promise<T>,
): Promise<T> {
  if (!isRemoteSocket(socketPath)) return withCluster(socketPath, use);
  const { SshDialer } = await import('../cluster/ssh/dialer.ts');
  using dialer = new SshDialer({ ...(await remoteOf(socketPath)), isBatch: true });
  using channel = new Channel(dialer.target);
  return await use(clientsOf(channel));
}

function explained(reason: string): string {
  if (reason.includes('wrong version number')) {
    return "this is not Skein's control socket; it may be a socket of Docker's API";
  }
  return reason.includes('ECONNREFUSED') ? 'connection refused: no manager listens there' : reason;
}

const HOW_TO_START =
  'If this host is already a node, start its daemon. Otherwise start a manager with "skein up" or ' +
  '"skein manager", or select a running one with --socket or SKEIN_SOCKET';

function socketIsThere(socketPath: string): void {
  try {
    accessSync(socketPath);
  } catch (error) {
    const denied = error instanceof Error && 'code' in error && error.code === 'EACCES';
    throw denied
      ? notAllowed(socketPath)
      : new NoManagerError(
          `cannot connect to the manager at ${socketPath}: no such socket. ${HOW_TO_START}`,
        );
  }
}

const notAllowed = (socketPath: string): CommandError =>
  new CommandError(
    `cannot open ${socketPath}: permission denied; run the command as the user that runs the ` +
      'manager, or start your own manager',
  );
