/**
 * Encrypts the raft keys among the headers of a locked node's key file with the unlock key, like the node's own key.
 * The names of the headers stay readable.
 */
import { Cipher, DecryptError } from '../raft/log/cipher.ts';

/** The headers before the key in its file. */
export type Headers = Readonly<Record<string, string>>;

/** Keys of the raft log, the one in use and the one that is to follow. */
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

/** @throws SealError when a header was changed; the node's own key tells whether the unlock key is right */
export function decryptHeaders(headers: Headers, unlockKey: Uint8Array | undefined): Headers {
  return changed(headers, (name, value) => {
    if (!value.startsWith(PREFIX)) return value;
    if (unlockKey === undefined) throw new DecryptError(`${name} is encrypted`);
    const encrypted = Buffer.from(value.slice(PREFIX.length), 'base64');
    return new Cipher(unlockKey).open(name, encrypted).toString();
  });
}
