/**
 * The life of two servers that boot a whole Debian, with its own units, apt and Docker, and a login that uses sudo.
 * The first is Debian 13. The second has Debian 14's sudo-rs and uutils, and stands in for Ubuntu 26.04.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { debName } from '../../src/main/cli/setup/release-files.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, whyNoLaptop } from '../support/laptop.ts';
import { run } from '../support/run.ts';
import { SERVER_SUITES, serverDirectory, type SshHost } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const ROOT = join(import.meta.dirname, '../..');
const BINARY = join(ROOT, 'out/skein');
const DEB = join(ROOT, 'out/packages', debName(process.arch));
const WAIT_MS = 300_000;
const SETUP = ['--install-docker', '--timeout=5m'];

/** The page has one line for each start of the task. */
const STACK = `services:
  web:
    build: { dockerfile_inline: "FROM scratch\\nCOPY busybox /" }
    command: [/busybox, sh, -c, 'echo start >>/data/index.html; exec /busybox httpd -f -h /data']
    stop_signal: SIGKILL
    ports: ['8080:80']
    volumes: ['data:/data']
    x-skein: { routes: [{ host: web.test, port: 80, tls: 'off' }] }
volumes: { data: }
`;

const login = ({ address }: SshHost): string => `ssh://admin@${address}`;
const dockerOf = (host: SshHost): Promise<string> =>
  host.sh('docker info --format "{{.ServerVersion}} {{.CgroupDriver}}"');

async function rebootCleanly(host: SshHost, unit: string): Promise<void> {
  await host.reboot();
  const log = await host.sh('journalctl --boot=-1 --output=cat _PID=1');
  assert.ok(log.includes(`${unit}: Deactivated successfully`), log);
  assert.doesNotMatch(log, /timed out/);
}

const hasServers = SERVER_SUITES.every((suite) => existsSync(serverDirectory(suite)));
const skip = whyNoLaptop() ?? (!hasServers && 'needs Debian servers: run "npm test -- install"');

test('Debian 13, and a host with sudo-rs and uutils', { skip, timeout: 2_400_000 }, async (t) => {
  // The stage `build` sets the variable after it has run the same tool.
  if (process.env['SKEIN_TEST_BUILT'] !== '1')
    run(process.execPath, join(ROOT, 'tools/packages/build.ts'));
  using undo = new Undo();
  const { laptop, addDebian, skein, describe } = await bootLaptop(undo, new LabNetwork(undo), {
    stack: 'app',
    images: [],
  });
  const [trixie, forky] = await Promise.all([addDebian('trixie'), addDebian('forky')]);

  /** Waits until the route and the published port of each host serve the page of that start. */
  async function untilServed(starts: number, ...hosts: readonly SshHost[]): Promise<void> {
    const urls = hosts.flatMap(({ address }) => [address, `${address}:8080`]);
    await until(`start ${starts} is served`, WAIT_MS, async () => {
      const pages = await laptop.sh('curl -fsS -m 10 -H "Host: web.test" "$@"', ...urls);
      assert.equal(pages, 'start\n'.repeat(starts * urls.length));
      return true;
    }).catch(async (cause: unknown) => {
      throw new Error(await describe(), { cause });
    });
  }

  await t.test('[SET20] cluster init installs Docker 26.1 and the Debian package', async () => {
    const output = await skein('cluster', 'init', login(trixie), `--package=${DEB}`, ...SETUP);
    assert.doesNotMatch(output, /warning/);
    assert.match(await dockerOf(trixie), /^26\.1\.\S+ systemd$/m);
  });

  await t.test('a deployed stack answers on Debian 13', async () => {
    await laptop.write('app/compose.yaml', STACK);
    await laptop.sh('cp "$(command -v busybox)" app/');
    await skein('stack', 'deploy', '-c', 'app/compose.yaml', '--timeout=5m', 'app');
    await untilServed(1, trixie);
  });

  await t.test('after a clean reboot the stack answers again, with its data', async () => {
    await rebootCleanly(trixie, 'skein-manager.service');
    await untilServed(2, trixie);
  });

  await t.test('node add explains a refusal of sudo-rs', async () => {
    assert.match(await forky.sh('sudo --version 2>&1'), /^sudo-rs /);
    await forky.sh('mv /etc/sudoers.d/admin .');
    const { code, stderr } = await laptop.try('./skein', 'node', 'add', login(forky));
    await forky.sh('mv admin /etc/sudoers.d/');
    assert.equal(code, 1, stderr);
    assert.match(stderr, /log in as root, or as a user who may run sudo without a password/);
  });

  await t.test('[SET20] node add installs Docker and the binary with uutils', async () => {
    assert.match(await forky.sh('install --version'), /uutils/);
    const output = await skein('node', 'add', login(forky), `--package=${BINARY}`, ...SETUP);
    assert.doesNotMatch(output, /warning/);
    t.diagnostic(`Debian 14 has Docker ${await dockerOf(forky)}`);
    await untilServed(2, trixie, forky);
  });

  await t.test(
    'the volume moves to the added host, and both hosts serve it after a reboot',
    async () => {
      await skein('volume', 'move', 'app_data', 'forky');
      await untilServed(3, trixie, forky);
      await rebootCleanly(forky, 'skein-worker.service');
      await untilServed(4, trixie, forky);
    },
  );

  await t.test(
    "cluster upgrade replaces the added host's binary, and restarts no task",
    async () => {
      await laptop.sh('{ cat "$1"; printf next; } >next', BINARY);
      await skein('cluster', 'upgrade', '--yes', '--package=next', '--skip=trixie');
      const pid = '$(systemctl show --value -p MainPID skein-worker)';
      assert.equal(await forky.sh(`tail -c 4 /proc/${pid}/exe`), 'next');
      await untilServed(4, trixie, forky);
    },
  );

  await t.test(
    "as a manager, the added host accepts the SSH login and a deployer's key",
    async () => {
      await skein('node', 'promote', 'forky');
      const there = `--socket=${login(forky)}`;
      await until('it answers as a manager', WAIT_MS, () => skein('node', 'ls', there));
      await laptop.sh('ssh-keygen -q -t ed25519 -N "" -f ci');
      const config = `Host ci\nHostName ${forky.address}\nUser admin\nIdentityFile ~/ci\n`;
      await laptop.write('.ssh/config', config);
      await skein(
        'token',
        'create',
        'ci',
        '--role=deployer',
        '--stack=app',
        '--ssh-key=ci.pub',
        there,
      );
      const services = await until('the key logs in', WAIT_MS, () =>
        skein('service', 'ls', '--socket=ssh://ci'),
      );
      assert.match(services, /app_web/);
      await skein('node', 'demote', 'forky');
      await until(
        'it is a worker again',
        WAIT_MS,
        async () => (await forky.sh('ss -Hltn sport = :2377')) === '',
      );
    },
  );

  await t.test('[RET2] node retire moves the volume back, and leaves nothing', async () => {
    await skein('node', 'retire', 'forky', '--yes', '--delete-data');
    await untilServed(5, trixie);
    const files = 'find /etc /usr/local /var/lib -xdev -name "skein*"';
    assert.equal(await forky.sh(`${files}; docker ps -aq; docker volume ls -q`), '');
    assert.doesNotMatch(await skein('node', 'ls'), /forky/);
  });
});
