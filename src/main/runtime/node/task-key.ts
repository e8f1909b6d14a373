/**
 * The key that encrypts the task database. It is stored in a header of the node's key file, encrypted with the
 * node's key. Autolock therefore protects the tasks too, and both keys change in one write.
 */
import { createPrivateKey, hkdfSync } from 'node:crypto';
import type { Headers } from '../../cluster/ca/encrypted-headers.ts';
import type { KeyFiles } from '../../cluster/ca/key-files.ts';
import { Cipher, newDataKey, DecryptError } from '../../cluster/raft/log/cipher.ts';

export const TASK_KEY_HEADER = 'skein-task-key';

/** A cipher whose key is derived from the node's private key. */
function cipherOf(keyPem: string): Cipher {
  const { d = '' } = createPrivateKey(keyPem).export({ format: 'jwk' });
  const key = hkdfSync('sha256', Buffer.from(d, 'base64url'), '', TASK_KEY_HEADER, 32);
  return new Cipher(Buffer.from(key));
}

/** The header that holds the task key for a node with this key. */
export const taskKeyHeaders = (taskKey: Uint8Array, keyPem: string): Headers => ({
  [TASK_KEY_HEADER]: cipherOf(keyPem).encrypt(TASK_KEY_HEADER, taskKey).toString('base64'),
});

function taskKeyIn(headers: Headers, keyPem: string): Uint8Array | undefined {
  const encrypted = headers[TASK_KEY_HEADER];
  if (encrypted === undefined) return undefined;
  try {
    return cipherOf(keyPem).open(TASK_KEY_HEADER, Buffer.from(encrypted, 'base64'));
  } catch (error) {
    if (error instanceof DecryptError) return undefined; // corrupt: the tasks are fetched again
    throw error;
  }
}

/** Loads the task key, or creates it. The node's key must exist. */
export async function loadTaskKey(keys: Pick<KeyFiles, 'load' | 'updateHeaders'>) {
  const stored = await keys.load();
  if (stored === undefined) throw new Error('cannot store tasks: the node has no key');
  const { headers, keyPem } = stored;
  const known = taskKeyIn(headers, keyPem);
  if (known !== undefined) return known;
  const taskKey = newDataKey();
  await keys.updateHeaders((kept) => ({ ...kept, ...taskKeyHeaders(taskKey, keyPem) }));
  return taskKey;
}
