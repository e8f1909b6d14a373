/** Public keys that belong to nobody. */
import { type PublicKey, publicKeyOf } from '../authorized-key.ts';

export function sampleKey(seed: number): PublicKey {
  const bytes = Buffer.concat([Buffer.from('\0\0\0\vssh-ed25519\0\0\0 '), Buffer.alloc(32, seed)]);
  return publicKeyOf(`ssh-ed25519 ${bytes.toString('base64')}`);
}
