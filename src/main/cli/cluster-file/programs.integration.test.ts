/** The scripts run in a real shell, with simulated package managers. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { localSsh } from '../../cluster/ssh/testing/local-ssh.ts';
import { readServersFile } from './file.ts';
import { Installer } from './installer.ts';
import { changesText, leftoversText } from './plan.ts';
import { programItems } from './servers.ts';
import { surveyed } from './testing/servers.ts';

const HOST = 'os=Linux; arch=x86_64; glibc=glibc 2.36; systemd=yes; version=skein/1';
const UBUNTU = 'docker=running; packages=apt-get';
const BACKUPS = 'backup_targets: { vault: { location: /vault, passphrase: { file: p } } }';
const MANAGERS = {
  'apt-get': `case $* in
    *update) ;;
    *' -s '*restic) echo 'Inst restic (0.12.1-2 Ubuntu:22.04/jammy [amd64])';;
    *' -s '*rsync) echo 'Inst libpopt0 (1.18.0)'; echo 'Inst rsync (3.2.7-0 Ubuntu:22.04/jammy [amd64])';;
    *) exit 100;;
  esac`,
  dnf: 'case $* in *makecache) ;; *) exit 1;; esac',
};

async function check(t: TestContext, top: string, found: string, isNode = false) {
  const { address } = localSsh(t, MANAGERS);
  const text = `name: prod\n${top}\nservers:\n  ${address.text}: { role: manager }`;
  const file = readServersFile(Buffer.from(text), 'cluster.yaml');
  const server = surveyed(file.servers[0] ?? assert.fail(), `${HOST}; ${found}`);
  const identity = { clusterId: 'c', nodeId: 'n', role: 'manager' } as const;
  const member = { ...server, identity, facts: { ...server.facts, identity } };
  const survey = {
    blank: isNode ? [] : [server],
    members: isNode ? [member] : [],
    unreachable: [],
  };
  const installer = new Installer(file, { package: undefined, timeout: '2m' }, (line) =>
    t.diagnostic(line),
  );
  await installer.check(survey);
  return () => programItems(survey, installer);
}

for (const [what, top, found, refusal] of [
  ['Docker', 'install_docker: true', 'packages=dnf', /Docker Engine cannot be installed/],
  ['a package', '', `${UBUNTU}; missing=wg`, /wireguard-tools, which cannot be installed/],
  ['a recent restic', BACKUPS, `${UBUNTU}; missing=restic`, /restic 0.12.1 is too old/],
  [
    'a needed program',
    `install_programs: false\n${BACKUPS}`,
    `${UBUNTU}; missing=restic`,
    /restic; install it/,
  ],
] as const) {
  test(`[CFL15] a new server that cannot get ${what} is refused`, (t) =>
    assert.rejects(check(t, top, found), refusal));
}

for (const installs of [true, false]) {
  test(`[CFL15] with install_programs: ${installs}, a file without backups needs no recent restic`, async (t) => {
    const plan = await check(t, `install_programs: ${installs}`, `${UBUNTU}; missing=restic`);
    assert.deepEqual(
      plan().map(({ kind }) => kind),
      ['note'],
    );
  });
}

test('[CFL15] a node gets what is offered, and a failed installation stays a difference', async (t) => {
  const plan = await check(t, '', `${UBUNTU}; missing=rsync; missing=wg`, true);
  assert.match(changesText(plan()), /^add +programs of \S+ rsync\n$/);
  assert.match(leftoversText(plan(), 'prod'), /wireguard-tools/);
  await plan()
    .find((item) => 'run' in item)
    ?.run();
  assert.equal(changesText(plan()), '');
  assert.match(leftoversText(plan(), 'prod'), /rsync, which cannot be installed/);
});
