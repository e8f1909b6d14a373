import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cipher, newDataKey, DecryptError } from './cipher.ts';

const NONCE = [4, 16] as const;

test('an encrypted record decrypts only under its own name, whether or not the cipher was prepared', () => {
  const cipher = new Cipher(newDataKey());
  for (let i = 0; i < 8; i += 1) {
    if (i % 4 < 2) cipher.prepare();
    const plain = Buffer.alloc(100 * i, i);
    const encrypted = cipher.encrypt(`entry/${i}`, plain);
    assert.deepEqual(cipher.open(`entry/${i}`, encrypted), plain);
    assert.throws(() => cipher.open(`entry/${i + 1}`, encrypted), DecryptError);
  }
});

test('no two records have the same nonce', () => {
  const cipher = new Cipher(newDataKey());
  const nonces = new Set<string>();
  for (let i = 0; i < 1000; i += 1) {
    if (i % 3 === 0) cipher.prepare();
    nonces.add(cipher.encrypt('entry/1', Buffer.alloc(1)).toString('hex', ...NONCE));
  }
  assert.equal(nonces.size, 1000);
});

test('after a key change, records are encrypted with the new key, even if the cipher was prepared with the old one', () => {
  const cipher = new Cipher(newDataKey());
  cipher.prepare();
  const key = newDataKey();
  cipher.use(key);
  const encrypted = cipher.encrypt('entry/1', Buffer.from('a'));
  assert.ok(cipher.isCurrent(encrypted));
  assert.equal(new Cipher(key).open('entry/1', encrypted).toString(), 'a');
});
