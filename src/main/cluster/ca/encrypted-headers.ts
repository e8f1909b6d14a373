/**
 * Encrypts the raft keys among the headers of a locked node's key file with the unlock key, like the node's own key.
 * The names of the headers stay readable.
 */
import { Cipher, DecryptError } from '../raft/log/cipher.ts';

/** The headers before the key in its file. */
export type Headers = Readonly<Record<string, string>>;

/** The raft log's current and pending data keys. */
const SECRET: ReadonlySet<string> = new Set(['raft-dek', 'raft-dek-pending']);
const PREFIX = 'sealed ';

const changed = (headers: Headers, change: (name: string, value: string) => string): Headers =>
  Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [
      name,
      SECRET.has(name) ? change(name, value) : value,
    ]),
  );

export function encryptHeaders(headers: Headers, unlockKey: Uint8Array | undefined): Headers {
  if (unlockKey === undefined) return headers;
  const cipher = new Cipher(unlockKey);
  return changed(
    headers,
    (name, value) => PREFIX + cipher.encrypt(name, Buffer.from(value)).toString('base64'),
  );
}

/** @throws DecryptError if a header was modified; a wrong unlock key fails on the node key */
export function decryptHeaders(headers: Headers, unlockKey: Uint8Array | undefined): Headers {
  return changed(headers, (name, value) => {
    if (!value.startsWith(PREFIX)) return value;
    if (unlockKey === undefined) throw new DecryptError(`${name} is encrypted`);
    const encrypted = Buffer.from(value.slice(PREFIX.length), 'base64');
    return new Cipher(unlockKey).open(name, encrypted).toString();
  });
}
