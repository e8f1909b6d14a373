import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sshAddress } from './address.ts';
import { SSH_FAILED, sshFailure } from './failures.ts';

const refusal = (...lines: string[]) =>
  sshFailure(sshAddress('ssh://root@host.test'), {
    code: SSH_FAILED,
    stderr: [...lines, 'root@host.test: Permission denied (publickey).', ''].join('\r\n'),
  }) ?? '';

test('[SSH4] a refused login names the private key that ssh could not use', () => {
  assert.match(
    refusal("Permissions 0644 for '/k/id' are too open.", 'Load key "/k/id": bad permissions'),
    /ignored the private key \/k\/id, .* mode to 600$/,
  );
  assert.match(
    refusal('Load key "/k/id": error in libcrypto'),
    /cannot load the private key \/k\/id: error in libcrypto\. .* final newline$/,
  );
  for (const line of [
    'no such identity: /k/id: No such file or directory',
    'Warning: Identity file /k/id not accessible: No such file or directory.',
  ])
    assert.match(refusal(line), /cannot find the private key \/k\/id$/);
  assert.match(refusal(), /Check the user name and your key/);
});
