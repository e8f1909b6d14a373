/** Which connections between peers still have a host's address as their source (SPEC.md, rule VIP18). Pure. */
import type { Translated } from '../../../shared/host/conntrack.ts';
import type { TcpSocket } from '../../../shared/host/tcp-sockets.ts';
import type { Targets } from './virtual-ip-plan.ts';

/** Returns undefined if no peer has a task on this host. */
export function sourceNatTest(
  virtualIps: ReadonlyMap<string, Targets>,
  translated: (socket: TcpSocket) => Translated | undefined,
): ((socket: TcpSocket) => boolean) | undefined {
  const local = new Set(virtualIps.values().flatMap(({ peer }) => peer?.receivers ?? []));
  if (local.size === 0) return undefined;
  return (socket) => {
    const { localAddress, remoteAddress, isAccepted } = socket;
    if (isAccepted === true || !local.has(localAddress)) return false;
    if (virtualIps.get(remoteAddress)?.peer === undefined) return false;
    const entry = translated(socket);
    // A task that is balanced to itself always has source NAT.
    if (entry === undefined || entry.to === localAddress) return false;
    return entry.from !== localAddress && !virtualIps.has(entry.from);
  };
}
