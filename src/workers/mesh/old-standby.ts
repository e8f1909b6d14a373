/**
 * When Skein 0.3 stops, it leaves a standby DNS server on port 53 of each gateway. That server gives up a gateway only
 * when it sees a second UDP socket there, for which it looks four times a second (NAM16).
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { DNS_PORT, UDP_SOCKETS } from '../../shared/host/stub-resolver.ts';

/** For this long after 0.3 has stopped, its rules drop the packets for a port without a socket, before they are redirected. */
export const OLD_RULES_MS = 30_000;
const HOLD_MS = 1000;
/** Longer than the hold, so that two workers of one engine do not keep taking each other for that server. */
const PAUSE_MS = 2000;
/** The server can take long to start on a busy host. */
const ROUNDS = 100;

async function hasDnsSocket(gateway: string): Promise<boolean> {
  const hex = Buffer.from(gateway.split('.').map(Number).toReversed()).toString('hex');
  return (await readFile(UDP_SOCKETS, 'latin1')).includes(`: ${hex.toUpperCase()}:0035 `);
}

async function showSocket(gateway: string): Promise<void> {
  await using socket = createSocket({ type: 'udp4', reusePort: true }).unref();
  const listening = once(socket, 'listening');
  socket.bind(DNS_PORT, gateway);
  await listening;
  await sleep(HOLD_MS, undefined, { ref: false });
}

/** Call it once the gateway's queries are redirected, because the second socket answers none. */
export async function dismissOldStandby(gateway: string, isWanted: () => boolean): Promise<void> {
  try {
    await sleep(OLD_RULES_MS, undefined, { ref: false });
    for (let round = 0; round < ROUNDS; round += 1) {
      if (!(await hasDnsSocket(gateway)) || !isWanted()) return;
      await showSocket(gateway);
      await sleep(PAUSE_MS, undefined, { ref: false });
    }
  } catch {
    // The bridge is gone, or the socket is another program's. A published port 53 reports that it is in use (MSH6).
  }
}
