import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { missingCommands } from '../../../../test/support/run.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { sshAddress } from './address.ts';
import { SshDialer } from './dialer.ts';
import { showSshMessagesWith } from './messages.ts';
import { runScript } from './script.ts';
import { sshArguments } from './session.ts';
import { localSsh } from './testing/local-ssh.ts';

const OPTIONS = { action: 'test', asRoot: true };

for (const shell of ['sh', 'bash', 'zsh', 'fish', 'tcsh']) {
  const skip = missingCommands(shell).length > 0 && `needs ${shell}`;
  test(`[SSH5] the login shell can be ${shell}`, { skip }, async (t) => {
    const { address, directory } = localSsh(t, { login: `exec ${shell} -c "$1"` });
    const text = 'a\n!b \\\\ \\\' "$c" `d` ü *'.repeat(500);
    const script = `printf %s ${shellQuote(text)}; cat`;
    assert.equal(await runScript(address, script, { ...OPTIONS, input: 'in' }), `${text}in`);
    await assert.rejects(runScript(address, 'exit 7', OPTIONS), /exit code 7/);
    writeFileSync(
      join(directory, 'login'),
      `#!/bin/sh\nexec env PATH=/none "$(command -v ${shell})" -c "$1"`,
    );
    using dialer = new SshDialer({ addresses: [address] });
    await assert.rejects(dialer.connect(), /Skein is not installed/);
  });
}

test('[SSH6] a banner is shown as text while the login waits', { timeout: 60_000 }, async (t) => {
  const { address, directory } = localSsh(t, {
    login: `printf 'Sign in\\033[2J\\r\\n' >&2; until [ -e seen ]; do sleep 0.1; done; exec sh -c "$1"`,
  });
  let shown = '';
  t.after(() => showSshMessagesWith(undefined));
  showSshMessagesWith((text) => {
    shown += text;
    writeFileSync(join(directory, 'seen'), '');
  });
  await runScript(address, 'echo later >&2', OPTIONS);
  assert.equal(shown, 'Sign in[2J\n');
});

for (const [config, seconds] of [
  ['connecttimeout none', 10],
  ['proxycommand sso', 60],
  ['proxycommand sso\nconnecttimeout 5', 5],
] as const) {
  test(`[SSH6] the timeout is ${seconds} s with ${JSON.stringify(config)}`, async (t) => {
    const { address, directory } = localSsh(t, { config: `echo '${config}'` });
    await runScript(address, 'true', OPTIONS);
    assert.match(
      readFileSync(join(directory, 'arguments'), 'utf8'),
      new RegExp(`ConnectTimeout=${seconds} `),
    );
  });
}

test('[SSH9][SSH10] a silent host has its full time only after the others, and a refusing one is left alone', async (t) => {
  t.mock.method(performance, 'now', () => 0);
  const { directory } = localSsh(t, {
    ssh: `cd "$(dirname "$0")"; case $* in
  -G*jump*) echo proxyjump gate; exit ;;
  -G*patient*) echo connecttimeout 30; exit ;;
  -G*) exit ;;
  -O*) exit 255 ;;
esac
echo "$*" | sed 's/.*ConnectTimeout=\\([0-9]*\\).* -- \\([a-z]*\\).*/\\2 \\1/' >>attempts
case $* in *refusing*) echo 'Connection refused' ;; *) echo 'Connection timed out' ;; esac >&2; exit 255`,
  });
  const attempts = async (...names: readonly string[]): Promise<string> => {
    writeFileSync(join(directory, 'attempts'), '');
    const addresses = names.map((name) => sshAddress(`ssh://${name}.invalid`));
    using dialer = new SshDialer({ addresses });
    await assert.rejects(dialer.connect(), new RegExp(names.join('.*'), 's'));
    return readFileSync(join(directory, 'attempts'), 'utf8').trim().replaceAll('\n', ', ');
  };
  assert.equal(
    await attempts('dead', 'refusing', 'jump', 'patient', 'last'),
    'dead 2, refusing 2, jump 10, patient 30, last 10, dead 10',
  );
  assert.equal(await attempts('dead', 'refusingtoo'), 'refusingtoo 2, dead 10');
  assert.equal(await attempts('dead', 'refusing'), 'dead 10');
});

test('[SSH4] an account that only prints advice is quoted', async (t) => {
  const { address } = localSsh(t, { login: 'echo Log in as ubuntu; exit 142' });
  await assert.rejects(runScript(address, 'true', OPTIONS), /: Log in as ubuntu$/);
});

test("a remote command's error is quoted without its own prefix", async (t) => {
  const script = 'echo Error: the passphrase is wrong >&2; exit 1';
  await assert.rejects(runScript(localSsh(t, {}).address, script, OPTIONS), (error: Error) =>
    /^cannot test on \S+: the passphrase is wrong$/.test(error.message),
  );
});

test('a connection is not shared with another key or agent', (t) => {
  const { address, directory } = localSsh(t, {});
  const { env } = process;
  using _ = { [Symbol.dispose]: () => void (process.env = env) };
  const pathWith = (agent: string) => {
    process.env = { ...env, HOME: directory, SSH_AUTH_SOCK: agent };
    return sshArguments(address, {}).find((word) => word.startsWith('ControlPath='));
  };
  mkdirSync(join(directory, '.ssh'));
  writeFileSync(join(directory, '.ssh/id_ed25519'), 'production');
  const first = pathWith('a');
  assert.equal(pathWith('a'), first);
  assert.notEqual(pathWith('b'), first);
  writeFileSync(join(directory, '.ssh/id_ed25519'), 'staging');
  assert.notEqual(pathWith('a'), first);
});

test('[SSH7] hosts that are used together log in one at a time, and once each', async (t) => {
  const { address, directory } = localSsh(t, {
    ssh: `cd "$(dirname "$0")"; for last; do :; done
case $1 in
  -G) ;;
  -O) exit 255 ;;
  -E*) echo prompt >>logins; sleep 0.2; echo answer >>logins ;;
  *) exec sh -c "$last" ;;
esac`,
  });
  const hosts = [address, address, sshAddress('ssh://other.invalid')];
  await Promise.all(hosts.map((host) => runScript(host, 'true', OPTIONS)));
  assert.equal(readFileSync(join(directory, 'logins'), 'utf8'), 'prompt\nanswer\n'.repeat(2));
});

test('[SSH8] connections are shared although XDG_RUNTIME_DIR is unusable', () => {
  const { env } = process;
  using _ = { [Symbol.dispose]: () => void (process.env = env) };
  process.env = { ...env, XDG_RUNTIME_DIR: '/dev/null/user' };
  const words = sshArguments(sshAddress('ssh://host.invalid'), {});
  assert.match(words.join(' '), /ControlPath=\/tmp\/skein-ssh-/);
});

const block = (): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
const blockSoon = (): void => queueMicrotask(block);

test('the output of a script without input is kept if ssh ends while this process is busy', async (t) => {
  const { address } = localSsh(t, {});
  subscribe('child_process', blockSoon);
  t.after(() => unsubscribe('child_process', blockSoon));
  assert.equal(await runScript(address, 'echo done', OPTIONS), 'done\n');
});
