import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BackupHold } from '../../../shared/wire/gen/backups.ts';
import { SecretKind } from './secret-kind.ts';

test('a value is stored as an internal secret, named after its kind and key', () => {
  const value = BackupHold.create({ ownTargetIds: ['a'] });
  const whole = new SecretKind('com.skein.test/', BackupHold).secretOf('id', value, 'key');
  const nested = new SecretKind('part', BackupHold, 'com.skein.test/').secretOf('id', value, '');
  assert.equal(whole.spec.annotations.name, 'com.skein.test/key');
  assert.equal(nested.spec.annotations.name, 'com.skein.test/part/');
  assert.equal(whole.internal, true);
  assert.deepEqual(whole.spec.data, BackupHold.encode(value));
});
