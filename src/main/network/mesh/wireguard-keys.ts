/**
 * A node's WireGuard key pair, derived from its TLS key. It therefore needs no file of its own, is protected
 * by autolock as the TLS key is, and changes with every renewal of the certificate.
 */
import { createPrivateKey, createPublicKey, hkdfSync } from 'node:crypto';
import type { WireGuardKeys } from '../../../shared/lanes/mesh.ts';
import type { Plugin } from '../../../shared/model/nodes/plugins.ts';
import { WIREGUARD_TUNNEL } from '../../../shared/model/nodes/engines.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import type { NodeIdentity } from '../../cluster/ca/security-context.ts';

const KEY_BYTES = 32;
/** What precedes an X25519 private key in PKCS #8 (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex');

/**
 * Sets the fixed bits of an X25519 key (RFC 7748), as `wg genkey` does. The kernel stores the clamped key, so it
 * would take an unclamped one for a new key at each `wg syncconf`, and expire the sessions of all peers.
 */
function clamp(key: Buffer): void {
  const last = KEY_BYTES - 1;
  key.writeUInt8(key.readUInt8(0) & 0xf8, 0);
  key.writeUInt8((key.readUInt8(last) & 0x7f) | 0x40, last);
}

export function wireGuardKeys(tlsKeyPem: string): WireGuardKeys {
  const secret = createPrivateKey(tlsKeyPem).export({ type: 'pkcs8', format: 'der' });
  const raw = Buffer.from(hkdfSync('sha256', secret, '', 'skein wireguard key v1', KEY_BYTES));
  clamp(raw);
  const key = createPrivateKey({
    key: Buffer.concat([PKCS8_PREFIX, raw]),
    type: 'pkcs8',
    format: 'der',
  });
  const spki = createPublicKey(key).export({ type: 'spki', format: 'der' });
  return {
    privateKey: raw.toString('base64'),
    publicKey: spki.subarray(-KEY_BYTES).toString('base64'),
  };
}

/** The public key for the node's description, if the executor's plugins say that the host can encrypt. */
export function wireGuardKeyPlugins(
  plugins: readonly Plugin[],
  { credentials }: NodeIdentity,
): readonly Plugin[] {
  return plugins.some(({ type, name }) => type === FACTS.tunnel && name === WIREGUARD_TUNNEL)
    ? [{ type: FACTS.wireGuardKey, name: wireGuardKeys(credentials.keyPem).publicKey }]
    : [];
}
