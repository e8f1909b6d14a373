/** Does what `restic init` does in a directory, but with the cheapest key derivation. See `cheap-keys.ts`. */
import { createCipheriv, hash, randomBytes, scryptSync } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const numberOf = (littleEndian: Buffer): bigint => BigInt(`0x${littleEndian.toReversed().toHex()}`);

/** Node has Poly1305 only as a part of ChaCha20-Poly1305. */
function poly1305(data: Buffer, r: Buffer, s: Buffer): Uint8Array {
  const factor = numberOf(r) & 0x0ffffffc0ffffffc0ffffffc0fffffffn;
  let sum = 0n;
  for (let at = 0; at < data.length; at += 16) {
    const block = numberOf(Buffer.concat([data.subarray(at, at + 16), Buffer.of(1)]));
    sum = ((sum + block) * factor) % (2n ** 130n - 5n);
  }
  const tag = BigInt.asUintN(128, sum + numberOf(s));
  return Uint8Array.fromHex(tag.toString(16).padStart(32, '0')).toReversed();
}

const partsOf = (key: Buffer) => ({
  encrypt: key.subarray(0, 32),
  k: key.subarray(32, 48),
  r: key.subarray(48),
});

/** AES-256-CTR with Poly1305-AES, as restic's design document describes it. */
function sealed(key: Buffer, value: object): Buffer {
  const { encrypt, k, r } = partsOf(key);
  const nonce = randomBytes(16);
  const data = createCipheriv('aes-256-ctr', encrypt, nonce).update(JSON.stringify(value));
  const s = createCipheriv('aes-128-ecb', k, null).update(nonce);
  return Buffer.concat([nonce, data, poly1305(data, r, s)]);
}

const { RESTIC_REPOSITORY: repository = '', RESTIC_PASSWORD: password = '' } = process.env;
const [master, salt, cost] = [randomBytes(64), randomBytes(64), { N: 2, r: 1, p: 1 }];
const [encrypt, k, r] = Object.values(partsOf(master)).map((part) => part.toString('base64'));
const data = sealed(scryptSync(password, salt, 64, cost), { encrypt, mac: { k, r } });
const key = JSON.stringify({
  kdf: 'scrypt',
  ...cost,
  salt: salt.toString('base64'),
  data: data.toString('base64'),
});
const config = {
  version: 2,
  id: randomBytes(32).toString('hex'),
  chunker_polynomial: '3da3358b4dc173',
};

for (const name of ['data', 'index', 'keys', 'locks', 'snapshots'])
  mkdirSync(join(repository, name), { recursive: true });
writeFileSync(join(repository, 'keys', hash('sha256', key)), key);
writeFileSync(join(repository, 'config'), sealed(master, config));
