/** Asks the kernel which of this host's addresses a new connection would use. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';

/** Sends nothing. Undefined if there is no route. */
export async function sourceToward(host: string, port: number): Promise<string | undefined> {
  await using socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  socket.connect(port, host);
  return await once(socket, 'connect').then(
    () => socket.address().address,
    () => undefined,
  );
}
