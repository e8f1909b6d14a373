import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { authorizedLine, publicKeyOf } from './authorized-key.ts';

const KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIxBGwEANW66Iu4yQtvOuscy+YrruHqKlwVZOSEc3BEL';
/** From `ssh-keygen -l`. */
const FINGERPRINT = 'SHA256:cVmknwAT/K7fZM38M7obyuJ7q+PD54f++QtbuA98094';

test('a key becomes one restricted line, without its comment', () => {
  assert.equal(
    authorizedLine('ci', publicKeyOf(`\uFEFF${KEY} "ana" at home \r\n`)),
    `restrict,command="skein dial-stdio --as ci --key ${FINGERPRINT}" ${KEY}`,
  );
});

test('anything but one whole public key is refused', async () => {
  for (const text of [
    '',
    `${KEY}\n${KEY}`,
    `pty ${KEY}`,
    KEY.slice(0, -4),
    KEY.replace('ed25519', 'rsa'),
  ]) {
    assert.throws(() => publicKeyOf(text), /expected one line/, text);
  }
  assert.throws(() => publicKeyOf('BEGIN OPENSSH PRIVATE KEY'), /use the .pub file/);
  const property = fc.property(
    fc.nat(KEY.length),
    fc.string({ unit: 'binary-ascii' }),
    (at, text) => {
      try {
        const line = authorizedLine('ci', publicKeyOf(KEY.slice(0, at) + text + KEY.slice(at)));
        return /^restrict,command="[^"\n]+" ssh-ed25519 [\w+/=]+$/.test(line);
      } catch (error) {
        return error instanceof ClientError;
      }
    },
  );
  await fc.assert(property);
});
