/** The configuration of a host's WireGuard interface, in the format of `wg syncconf`. Pure. */
import { WIREGUARD_PORT } from '../../../shared/model/networks/tunnels.ts';
import type { WireGuardPeer } from '../../../shared/wire/gen/routes.ts';

/** Also makes a new peer start its handshake at once, and keeps stateful firewalls open. */
const KEEPALIVE_SECONDS = 25;

const byKey = (a: WireGuardPeer, b: WireGuardPeer): number =>
  Number(a.publicKey > b.publicKey) - Number(a.publicKey < b.publicKey);

/**
 * One peer for each address and each key, in a stable order. A node that is down can have the address of the
 * node that replaced it; the responsive one wins.
 */
export function distinctPeers(
  own: WireGuardPeer,
  peers: readonly WireGuardPeer[],
): readonly WireGuardPeer[] {
  const taken = new Set([own.address, own.publicKey]);
  const isFirst = ({ address, publicKey }: WireGuardPeer): boolean => {
    if (taken.has(address) || taken.has(publicKey)) return false;
    taken.add(address).add(publicKey);
    return true;
  };
  return peers
    .toSorted((a, b) => Number(a.unresponsive) - Number(b.unresponsive) || byKey(a, b))
    .filter(isFirst)
    .toSorted(byKey);
}

/** Each peer may send from its own address only. */
export function wireGuardConfig(privateKey: string, peers: readonly WireGuardPeer[]): string {
  const sections = peers.flatMap(({ address, publicKey }) => [
    '[Peer]',
    `PublicKey = ${publicKey}`,
    `Endpoint = ${address}:${WIREGUARD_PORT}`,
    `AllowedIPs = ${address}/32`,
    `PersistentKeepalive = ${KEEPALIVE_SECONDS}`,
  ]);
  const head = ['[Interface]', `PrivateKey = ${privateKey}`, `ListenPort = ${WIREGUARD_PORT}`];
  return [...head, ...sections, ''].join('\n');
}
