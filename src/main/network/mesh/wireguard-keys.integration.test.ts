import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { test } from 'node:test';
import { wireGuardKeys } from './wireguard-keys.ts';

const { privateKey: tlsKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const keys = wireGuardKeys(tlsKey.export({ type: 'pkcs8', format: 'pem' }));

test('the WireGuard key depends on the TLS key, and not on its encoding', () => {
  assert.deepEqual(wireGuardKeys(tlsKey.export({ type: 'sec1', format: 'pem' })), keys);
  const { privateKey: other } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const renewed = wireGuardKeys(other.export({ type: 'pkcs8', format: 'pem' }));
  assert.notEqual(renewed.publicKey, keys.publicKey);
});

test('the private key is clamped, so the kernel recognizes it as unchanged', () => {
  for (let round = 0; round < 8; round++) {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const derived = wireGuardKeys(privateKey.export({ type: 'pkcs8', format: 'pem' }));
    const key = Buffer.from(derived.privateKey, 'base64');
    assert.deepEqual([key.readUInt8(0) & 0x07, key.readUInt8(31) & 0xc0], [0, 0x40]);
  }
});

const hasNoWg = spawnSync('wg', ['--version']).error !== undefined;

test('the public key equals that of wg pubkey', { skip: hasNoWg && 'wg is not installed' }, () => {
  const { stdout } = spawnSync('wg', ['pubkey'], { input: keys.privateKey, encoding: 'utf8' });
  assert.equal(stdout.trim(), keys.publicKey);
});
