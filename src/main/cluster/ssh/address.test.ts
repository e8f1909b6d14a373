import assert from 'node:assert/strict';
import { test } from 'node:test';
import { destinationOf, sshAddress, rootCommand } from './address.ts';
import { dialStdioFailure } from './failures.ts';

test('an address has a host, and optionally a user, a port and a socket', () => {
  assert.deepEqual(destinationOf(sshAddress('ssh://prod-1/')), ['prod-1']);
  const full = sshAddress('ssh://me@example.com@[2001:db8::1]:2222/run/a.sock');
  assert.deepEqual(destinationOf(full), ['-p', '2222', 'me@example.com@2001:db8::1']);
  assert.equal(full.socket, '/run/a.sock');
});

test('[SSH1] an address cannot contain an option or shell syntax', () => {
  for (const rest of [
    '',
    '-v',
    '-l@host',
    'a@-v',
    'a b',
    'a;b',
    '$x@h',
    'h:0',
    'h:65536',
    'h/a b',
    'h\n',
  ]) {
    assert.throws(() => sshAddress(`ssh://${rest}`), /invalid address/, rest);
  }
  assert.throws(
    () => sshAddress('ssh://root:hunter2@host'),
    ({ message }: Error) =>
      message.includes('cannot contain a password') && !message.includes('hunter2'),
  );
});

test('[SSH4] failures are explained', () => {
  const address = sshAddress('ssh://root@host:2222');
  for (const [code, stderr, expected] of [
    [
      255,
      '@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\r\nHost key verification failed.\r\n',
      /key has changed.*"ssh -p 2222 root@host"/,
    ],
    [
      255,
      'ssh: connect to host host port 2222: Connection refused\r\n',
      /^SSH port 2222: Connection refused$/,
    ],
    [
      255,
      'ssh: Could not resolve hostname host: Name or service not known\n',
      /^Could not resolve hostname/,
    ],
    [127, 'zsh:1: command not found: skein\n', /not installed/],
    [127, 'skein: error while loading shared libraries: libatomic.so.1\n', /libatomic/],
    [2, 'Error: "dial-stdio" is not a command; available commands: up\n', /upgrade it/],
    [1, 'Welcome\nError: no Skein node is running\n', /^no Skein node is running$/],
    [0, '', /did not run "skein dial-stdio"/],
  ] as const) {
    assert.match(dialStdioFailure(address, { code, stderr }), expected);
  }
});

test('advice uses sudo unless the login is root', () => {
  assert.equal(rootCommand(sshAddress('ssh://admin@h'), 'id'), 'ssh admin@h sudo id');
  assert.equal(rootCommand(sshAddress('ssh://root@h'), 'id'), 'ssh root@h id');
});
