/** The process that answers DNS on the node's sockets while the node is down or hangs (SPEC.md, rule NAM10). */
import { existsSync, fstatSync, readFileSync, readSync } from 'node:fs';
import { NameTable, type NameSnapshot } from './core/name-table.ts';
import { type GateSockets, NameServer, runningGates } from './names.ts';

/** How often it looks for the node's next process. */
const CHECK_PERIOD_MS = 250;

/** The descriptors of the two files with the names. At any time, at least one is complete. */
export const SNAPSHOT_FDS = [3, 4] as const;

/** After an upgrade, the new version reads this and the `NameSnapshot` that the old one wrote. */
export type StandbyOrder = {
  /** In the node's state directory. If it is deleted, the node will not be back. */
  readonly directory: string;
  readonly sockets: readonly GateSockets[];
};

function readSnapshot(): NameSnapshot {
  for (const fd of SNAPSHOT_FDS) {
    const bytes = Buffer.alloc(fstatSync(fd).size);
    readSync(fd, bytes, { position: 0 });
    const text = bytes.toString();
    if (text.endsWith('\n')) return JSON.parse(text);
  }
  throw new Error('cannot answer DNS queries: the node has saved no names');
}

/** Whether two sockets in the text of /proc/net/udp are bound to port 53 of the address. */
function isBoundTwice(udpTable: string, address: string): boolean {
  const hex = Buffer.from(address.split('.').map(Number).toReversed()).toString('hex');
  return udpTable.split(`: ${hex.toUpperCase()}:0035 `).length > 2;
}

/** Does not wait for clients' open connections. */
const quit = (): void => void process.kill(process.pid);

/** Standard input is the node's heartbeat. */
export async function serveAsStandby(orderText: string): Promise<void> {
  const { directory, sockets }: StandbyOrder = JSON.parse(orderText);
  const server = new NameServer(NameTable.from(readSnapshot()));
  await Promise.all(sockets.map(({ gate, fds }) => server.serve(gate, fds)));
  const check = (): void => {
    const gates = server.sockets().map(({ gate }) => gate);
    const running = runningGates(gates);
    const udpTable = readFileSync('/proc/net/udp', 'latin1');
    for (const gate of gates) {
      if (!running.includes(gate) || isBoundTwice(udpTable, gate.gateway))
        server.stop(gate.networkId);
    }
    if (server.sockets().length === 0 || !existsSync(directory)) quit();
  };
  process.stdin.on('data', quit).on('end', () => {
    check();
    setInterval(check, CHECK_PERIOD_MS);
  });
}
