/** The TCP proxy: each client gets its own connection to a task (MSH1 to MSH5, MSH8). */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { proxyHeader } from './core/proxy-header.ts';
import { createBatchServer } from '../../shared/host/listeners/batch-accept.ts';
import { clientOf } from '../../shared/host/peers/client-address.ts';
import { pipeBoth } from '../../shared/host/peers/pipe-both.ts';
import { sessionOf } from '../../shared/host/peers/peers.ts';
import type { Listening, PortUse } from './port-use.ts';
import { callerOf } from '../../shared/host/memory-budget.ts';
import { reset, wasReset } from '../../shared/host/socket-options.ts';

const BACKLOG = 4096;

export async function listenTcp(
  where: { readonly host: string; readonly port: number },
  use: PortUse,
): Promise<Listening> {
  const options = { allowHalfOpen: true, pauseOnConnect: true };
  const server = createBatchServer((client) => void serve(client, use), options);
  const ipv6Only = where.host === '::1';
  await use.host.listeners.listen('tcp', server, { ...where, backlog: BACKLOG, ipv6Only });
  return server;
}

async function serve(client: Socket, use: PortUse): Promise<void> {
  const { served, host, counters } = use;
  client.on('error', () => client.destroy());
  counters.connections += 1;
  // The client has reset the connection while it waited to be accepted.
  if (client.remoteAddress === undefined) return void client.destroy();
  const caller = callerOf(client.remoteAddress);
  const account = host.limits.connection({ ...served(), caller }, client);
  if (account === undefined) {
    refuse(client, use);
    return;
  }
  const onActivity = host.traffic.add(client);
  let task: Duplex | undefined;
  do {
    task = await connect(client, caller, use);
    if (task === undefined) {
      refuse(client, use);
      return;
    }
    account.setTask(task);
    host.traffic.addTask(task);
    onActivity(false);
  } while (await isLostUnused(client, task));
  pipeBoth(client, task, (bytes, isFromClient) => {
    counters.bytes += bytes;
    account.moved(bytes);
    onActivity(isFromClient);
  });
}

const isClosed = ({ closed, destroyed }: Pick<Duplex, 'closed' | 'destroyed'>): boolean =>
  closed || destroyed;

function refuse(client: Socket, { counters }: PortUse): void {
  if (client.destroyed) return;
  counters.refused += 1;
  reset(client);
}

/** Resolves with a connection to a task, or with undefined if there is none in time or the client has gone. */
async function connect(
  client: Socket,
  caller: string,
  { served, host }: PortUse,
): Promise<Duplex | undefined> {
  const kept = served().keepsAddress
    ? clientOf(client.remoteAddress, client.remotePort)
    : undefined;
  const port = { ...served(), caller, client: kept };
  let free: (() => void) | undefined;
  const mayWait = (): boolean => {
    if (wasReset(client)) client.destroy();
    return !client.destroyed && (free ??= host.limits.waiting(port)) !== undefined;
  };
  const task = await host.dialler.anywhere(port, mayWait);
  free?.();
  if (task === undefined || client.destroyed) {
    task?.destroy();
    return undefined;
  }
  if (port.proxyProtocol) {
    const { remoteAddress, remotePort = 0, localAddress, localPort = 0 } = client;
    const from = { address: remoteAddress ?? '0.0.0.0', port: remotePort };
    task.write(proxyHeader(from, { address: localAddress ?? '0.0.0.0', port: localPort }));
  }
  return task;
}

/**
 * For a connection through another node, waits until either side uses it. Resolves with true if that node stopped
 * first: nothing was exchanged, so the client can be connected again without noticing (MSH18).
 */
async function isLostUnused(client: Socket, task: Duplex): Promise<boolean> {
  const session = sessionOf(task);
  if (session === undefined) return false;
  const { promise, resolve } = Promise.withResolvers<void>();
  const sides = [client, task];
  for (const side of sides) side.on('readable', resolve).on('close', resolve);
  await promise;
  for (const side of sides) side.off('readable', resolve).off('close', resolve);
  const isLost = isClosed(session) && isClosed(task) && task.readableLength === 0;
  if (isLost) task.destroy();
  return isLost && !client.destroyed;
}
