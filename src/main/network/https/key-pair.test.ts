import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { test } from 'node:test';
import { Bench } from '../../../../test/support/certificates.ts';
import { readKeyPair } from './key-pair.ts';
import { issueLocal, ensureLocalRoot } from './local-ca.ts';

const issue = () => issueLocal(new Bench().context, 'own.test');

test('a key on a curve that TLS clients do not support is refused', async () => {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'secp256k1' });
  const keyPem = privateKey.export({ type: 'pkcs8', format: 'pem' });
  const { chainPem } = await issue();
  assert.throws(() => readKeyPair(chainPem, keyPem), /do not support secp256k1 keys/);
});

test('a chain with a damaged certificate is refused', async () => {
  const { chainPem, keyPem } = await issue();
  for (const damaged of [chainPem.slice(0, 200), chainPem.replace('\nMI', '\n*I')]) {
    assert.throws(() => readKeyPair(chainPem + damaged, keyPem), /damaged or incomplete/);
  }
});

test('the issuer follows the certificate, whatever the order in the file', async () => {
  const { context } = new Bench();
  const { chainPem, keyPem } = await issueLocal(context, 'own.test');
  const root = (await ensureLocalRoot(context)).certificatePem;
  const other = (await issue()).chainPem;
  assert.equal(readKeyPair(other + root + chainPem, keyPem).chainPem, chainPem + root + other);
});
