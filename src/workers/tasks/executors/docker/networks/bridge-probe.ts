/**
 * Sends a datagram from one container to another, between sockets of its own, so their programs see nothing.
 * A TCP probe could not tell a closed port from a firewall that rejects.
 */
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { openIn } from '../../../../../shared/host/netlink.ts';

const WAIT_MS = 1000;

export type BridgeMember = { readonly namespace: string; readonly address: string };

async function socketOf(
  { namespace, address }: BridgeMember,
  sockets: AsyncDisposableStack,
): Promise<Socket> {
  await using file = await open(namespace);
  // With the default lookup, the socket would be opened after this thread has left the namespace.
  const socket = sockets.use(
    createSocket({ type: 'udp4', lookup: (host, _, done) => done(null, host, 4) }),
  );
  const bound = once(socket, 'listening');
  if (openIn(file.fd, () => socket.bind({ address })) === undefined)
    throw new Error("cannot enter a container's network namespace");
  await bound;
  return socket;
}

const send = (from: Socket, to: Socket, text: string): Promise<void> =>
  new Promise((resolve, reject) => {
    const { port, address } = to.address();
    from.send(text, port, address, (error) => (error ? reject(error) : resolve()));
  });

async function isLost(from: BridgeMember, to: BridgeMember): Promise<boolean> {
  await using sockets = new AsyncDisposableStack();
  const [sender, receiver] = [await socketOf(from, sockets), await socketOf(to, sockets)];
  const first = once(receiver, 'message').then(([message]) => String(message));
  const received = () => Promise.race([first, sleep(WAIT_MS, undefined, { ref: false })]);
  await send(sender, receiver, 'container');
  if ((await received()) !== undefined) return false;
  // The host's datagram is not forwarded. It arrives unless the container has stopped, or has a firewall of its own.
  await send(sockets.use(createSocket('udp4')), receiver, 'host');
  if ((await received()) === undefined) throw new Error(`${to.address} receives no datagrams`);
  return (await first) === 'host';
}

/** Rejects if the containers allow no verdict. The second direction comes later, and so outlasts a firewall's reload. */
export const areCutApart = async (a: BridgeMember, b: BridgeMember): Promise<boolean> =>
  (await isLost(a, b)) && isLost(b, a);
