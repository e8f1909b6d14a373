/** The scripts run in a real shell, with simulated package managers and SELinux tools. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { runScript } from '../../cluster/ssh/script.ts';
import { localSsh } from '../../cluster/ssh/testing/local-ssh.ts';
import { factsIn } from './facts.ts';
import { findOffers, installRequirements, programWarnings } from './requirements.ts';
import { DOCKER_SCRIPT } from './system-packages.ts';
import { NEEDRESTART_PATH, startScript } from './units.ts';

const UPLOAD = { path: 'skein', kind: 'binary', sha256: '', bytes: 1 } as const;
const LOCKED = "{ echo 'E: Could not get lock /var/lib/apt/lists/lock' >&2; exit 100; }";

async function install(
  t: TestContext,
  manager: string,
  missing: readonly string[],
  before: string,
) {
  const record = 'echo "$*" | sed -n "s/.* install \\(--[a-z-]* \\)*//p" >>installed';
  const { address, directory } = localSsh(t, { [manager]: `${before}\n${record}`, sleep: '' });
  const facts = factsIn([`packages=${manager}`, ...missing].join('\nmissing='));
  const lines: string[] = [];
  await installRequirements(address, facts, UPLOAD, (line) => void lines.push(line));
  const installed = readFileSync(join(directory, 'installed'), 'utf8').trim().split(/\s/);
  return { lines, installed };
}

for (const [manager, expected] of [
  ['apt-get', ['libatomic1', 'iproute2', 'conntrack']],
  ['dnf', ['libatomic', 'iproute', 'conntrack-tools']],
  ['zypper', ['libatomic1', 'iproute2', 'conntrack-tools']],
] as const) {
  test(`[SET20] ${manager} installs the other packages if one is not offered`, async (t) => {
    const before = 'case $* in *restic*|*update) echo not offered >&2; exit 1;; esac';
    const { lines, installed } = await install(
      t,
      manager,
      ['libatomic.so.1', 'ip', 'conntrack', 'restic'],
      before,
    );
    assert.deepEqual(installed, expected);
    assert.equal(lines.at(-1), 'warning: not offered');
  });
}

test('[SET20] a program that stays missing is named with its feature', () => {
  assert.deepEqual(programWarnings(factsIn('missing=restic')), [
    'warning: backups of volumes need the package restic, which is not installed',
  ]);
});

test('Docker Engine comes with its command, also where apt leaves out recommended packages', async (t) => {
  const { address } = localSsh(t, {
    'apt-get':
      'case $* in *--no-remove*docker.io) cp config engine;; esac; case $* in *--install-recommends*) cp config cli;; esac',
    systemctl: 'ls cli',
  });
  // This machine may have a dockerd of its own.
  const script = DOCKER_SCRIPT.replaceAll('dockerd', './engine');
  assert.equal(await runScript(address, script, { action: 'install', asRoot: true }), 'cli\n');
});

test("the plan keeps package lists in /var/tmp, and shows apt's own error", async (t) => {
  const { address } = localSsh(t, {
    'apt-get': 'echo "E: Write error in ${2#*=} (28: No space left on device)" >&2; exit 100',
  });
  const facts = factsIn('packages=apt-get\nmissing=restic');
  const wanted = { upload: undefined, installsDocker: false, installsPrograms: true };
  const { whyNot } = await findOffers(address, facts, wanted);
  assert.match(whyNot, /^Write error in \/var\/tmp\/\S+\/lists \(28: No space left on device\)$/);
});

test('[SET41] apt is retried while it is locked', async (t) => {
  const before = `echo >>calls; [ $(($(wc -l <calls) % 3)) = 0 ] || ${LOCKED}`;
  assert.deepEqual(await install(t, 'apt-get', ['rsync'], before), {
    lines: ['installing rsync', 'waiting for another run of apt to finish'],
    installed: ['rsync'],
  });
});

test('[SET20] [SET41] a lock that stays fails the installation of a library', (t) =>
  assert.rejects(
    install(t, 'apt-get', ['libatomic.so.1'], LOCKED),
    /still locked after 10 minutes/,
  ));

test('[SET42] a unit starts with its labels restored, and exempt from needrestart', async (t) => {
  const { address, directory } = localSsh(t, {
    systemctl: 'echo $1',
    selinuxenabled: '',
    restorecon: 'echo restorecon "$@"',
  });
  mkdirSync(join(directory, 'etc/apt'), { recursive: true });
  const start = (binary: string): Promise<string> =>
    runScript(address, startScript('worker', binary).replaceAll('/etc/', 'etc/'), {
      action: 'start',
      asRoot: true,
    });
  assert.match(
    await start('/usr/local/bin/skein'),
    /^restorecon .*worker\.service .* \/usr\/local\/bin\/skein\n[^]*\nstart\n$/,
  );
  const written = join(directory, NEEDRESTART_PATH);
  const packaged = join(import.meta.dirname, '../../../../packaging/needrestart/skein.conf');
  assert.equal(readFileSync(written, 'utf8'), readFileSync(packaged, 'utf8'));
  writeFileSync(written, '');
  assert.doesNotMatch(await start('/home/ana/skein'), /ana/);
  assert.equal(readFileSync(written, 'utf8'), '');
});
