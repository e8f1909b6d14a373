import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { installKey } from './authorized-key.ts';
import { localSsh } from './testing/local-ssh.ts';

const KEY = { type: 'ssh-ed25519', base64: 'AAAA', fingerprint: 'SHA256:a' };

for (const [files, isRead] of [
  ['.ssh/authorized_keys .ssh/authorized_keys2', true],
  ['/etc/keys/%u %h/.ssh/authorized_keys', true],
  ['$HOME/.ssh/authorized_keys', true],
  ['.ssh/authorized_keys2', false],
  ['/etc/keys/%u/.ssh/authorized_keys', false],
] as const) {
  test(`a key is ${isRead ? 'installed' : 'refused'} if sshd reads ${files} for this user`, async (t) => {
    const { address, directory } = localSsh(t, {
      id: 'echo ana',
      sshd: `case $* in '-G -T -C user=ana,'*) echo "authorizedkeysfile ${files}";; *) exit 1;; esac`,
    });
    const installed = installKey(address, 'ci', KEY);
    await (isRead ? installed : assert.rejects(installed, /sshd reads another file/));
    assert.equal(existsSync(join(directory, '.ssh/authorized_keys')), isRead);
  });
}
