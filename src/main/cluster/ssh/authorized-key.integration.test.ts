import assert from 'node:assert/strict';
import { appendFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { hasLogin, installKey } from './authorized-key.ts';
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

test("only a line that no token limits counts as a key's own login", async (t) => {
  const { address, directory } = localSsh(t, { sshd: 'true' });
  assert.equal(await hasLogin(address, KEY), false);
  assert.equal(await installKey(address, 'ci', KEY), true);
  assert.equal(await hasLogin(address, KEY), false);
  appendFileSync(join(directory, '.ssh/authorized_keys'), 'ssh-ed25519 AAAA\n');
  assert.equal(await hasLogin(address, KEY), true);
  assert.equal(await installKey(address, 'ci', KEY), false);
});
