/** From a laptop to a cluster on two bare hosts, through the system's ssh, with a real sshd and systemd. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { archiveName } from '../../src/main/cli/setup/release-files.ts';
import { cliDirectory, DEFAULT_CLI } from '../docker-clients/clients.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { run } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { SshHost, whyNoSshHosts } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';

const SKEIN = join(import.meta.dirname, '../../bin/skein.ts');
/** Stands in for the binary, which takes too long to build. */
const BINARY = `#!/bin/sh\nexec ${skeinCommand().join(' ')} "$@"\n`;
const SETUP = ['--executor=process', '--format=json', '--timeout=5m'];

const STACK = `x-skein:
  context: prod
services:
  web:
    image: none
    command: [sh, -c, 'echo started; exec sleep 900']
    network_mode: host
    deploy:
      placement:
        constraints: [node.labels.zone==north]
`;

/** Set-up runs from source, as from the npm package: the single file would install itself. */
const command = (words: readonly string[]): string[] => [
  ...(/^(?:cluster init|node add) /.test(words.join(' '))
    ? [process.execPath, SKEIN]
    : skeinCommand()),
  ...words,
];

const AS_MAC = `--import=data:text/javascript,Object.defineProperties(process,{platform:{value:'darwin'},arch:{value:'${process.arch === 'x64' ? 'arm64' : 'x64'}'}})`;

/** Connects only after its message has reached the file `seen`. */
const PROXY = `#!/bin/sh
[ -t 2 ] && echo 'At a terminal' >&2
echo 'Sign in at https://sso.test/1' >&2
until grep -q sso.test seen; do sleep 0.2; done
exec busybox nc "$1" 22
`;

const infoLine = (host: string): string => command(['info', `--socket=ssh://${host}`]).join(' ');

const firewall = (host: SshHost, action: '-A' | '-D', port: number): Promise<string> =>
  host.sh(
    `iptables ${action} INPUT -i eth0 -p tcp --dport ${port} -j REJECT --reject-with icmp-host-prohibited`,
  );

test('remote operation', { skip: whyNoSshHosts(), timeout: 900_000 }, async (t) => {
  using undo = new Undo();
  const directory = mkdtempSync(join(tmpdir(), 'skein-remote-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  const key = join(directory, 'key');
  run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', key);
  const network = new LabNetwork(undo);
  const boot = (name: string): Promise<SshHost> =>
    SshHost.boot(name, readFileSync(`${key}.pub`, 'utf8'), network, undo);
  const [laptop, one, two] = await Promise.all([boot('laptop'), boot('one'), boot('two')]);
  const first = `ssh://root@${one.address}`;
  const second = `ssh://admin@${two.address}`;

  async function skein(...words: readonly string[]): Promise<{ stdout: string; stderr: string }> {
    const { code, stdout, stderr } = await laptop.try(...command(words));
    assert.equal(code, 0, `skein ${words.join(' ')}\n${stdout}${stderr}`);
    return { stdout, stderr };
  }
  async function fails(expected: RegExp, ...words: readonly string[]): Promise<void> {
    const { code, stderr } = await laptop.try(...command(words));
    assert.notEqual(code, 0, stderr);
    assert.match(stderr, expected);
  }
  /** Runs a command that prints one line of JSON and keeps running, then interrupts it. */
  async function whileRunning(
    words: readonly string[],
    use: (line: { address: string; url: string }) => Promise<void>,
  ): Promise<void> {
    const [nsenter, ...enter] = laptop.prefix;
    const child = spawn(
      nsenter,
      [...enter, 'sh', '-c', 'echo $$; exec "$@"', 'sh', ...command(words)],
      {
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    const exited = once(child, 'exit');
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    const pid = String((await lines.next()).value);
    await use(JSON.parse(String((await lines.next()).value)));
    await laptop.sh('kill -INT "$1"', pid);
    assert.deepEqual(await exited, [0, null]);
  }

  await t.test("ssh's own failures are explained", async () => {
    await fails(/the host's key is not known/, 'info', '--socket', first);
    const known = [one, two].map(
      async (host) => `${host.address} ${await host.sh('cat /etc/ssh/host_key.pub')}`,
    );
    await laptop.write('.ssh/known_hosts', (await Promise.all(known)).join(''));
    await fails(/the host refused the login: Permission denied/, 'info', '--socket', first);
    await laptop.write('.ssh/id_ed25519', readFileSync(key, 'utf8'), '600');
    await fails(/Skein is not installed on the host/, 'info', '--socket', first);
  });

  await t.test(
    '[SET1] cluster init names everything that is missing, and changes nothing',
    async () => {
      await fails(
        /Docker Engine is not installed.*\n.*Skein is not installed; use --package/,
        'cluster',
        'init',
        first,
      );
      assert.equal(
        await one.sh('ls /etc/default /etc/systemd/system | grep -c skein || true'),
        '0\n',
      );
    },
  );

  await t.test(
    '[SET2] [SET40] [SSH2] cluster init downloads the build and starts a manager, also where the login shell prints',
    async () => {
      await laptop.write('skein-0.1.0-linux-x64/skein', BINARY, '755');
      await one.write('.bashrc', 'echo Welcome; echo Maintenance on Sunday >&2\n');
      const init = [
        'cluster',
        'init',
        first,
        '--name=prod',
        '--default-addr-pool=10.20.0.0/16',
        ...SETUP,
      ];
      await laptop.sh(
        'mkdir release; tar -czf release/$1 skein-0.1.0-linux-x64; cd release; sha256sum $1 >SHA256SUMS; busybox httpd -p 127.0.0.1:8000 >/dev/null 2>&1',
        archiveName(process.arch),
      );
      const fromMac = await laptop.try(
        'SKEIN_DOWNLOAD_URL=http://127.0.0.1:8000',
        process.execPath,
        AS_MAC,
        SKEIN,
        ...init,
      );
      assert.equal(fromMac.code, 0, fromMac.stderr);
      await one.sh('test -s /etc/needrestart/conf.d/skein.conf');
      const result = JSON.parse(fromMac.stdout);
      assert.deepEqual([result.hostname, result.isNew, result.context], ['one', true, 'prod']);
      const state = 'systemctl is-enabled skein-manager; systemctl show -p MainPID skein-manager';
      const before = await one.sh(state);
      assert.match(before, /^enabled\nMainPID=[1-9]/);
      assert.deepEqual(JSON.parse((await skein(...init)).stdout), { ...result, isNew: false });
      await fails(/was created with 10.20.0.0\/16;/, ...init, '--default-addr-pool=10.21.0.0/16');
      assert.equal(await one.sh(state), before);
    },
  );

  await t.test('[SET3] [SET4] node add names blocked ports, and joins through sudo', async () => {
    await two.sh(`if [ -x /bin/tcsh ]; then sed -i '/^admin:/s/bash$/tcsh/' /etc/passwd; fi`);
    await laptop.sh('tar -czf skein.tar.gz skein-0.1.0-linux-x64');
    const add = ['node', 'add', second, '--package=skein.tar.gz', '--label=zone=north', ...SETUP];
    await firewall(one, '-A', 2377);
    await fails(new RegExp(`TCP 2377 from ${two.address} to ${one.address} is blocked`), ...add);
    await firewall(one, '-D', 2377);
    await firewall(two, '-A', 7947);
    await fails(
      new RegExp(`has joined.*\n +TCP 7947 from ${one.address} to ${two.address} is blocked`),
      ...add,
    );
    await firewall(two, '-D', 7947);
    const { stdout, stderr } = await skein(...add);
    assert.match(stderr, new RegExp(`^Cluster: prod \\(${first}\\)\n.*already a worker`));
    const { hostname, role, closedPorts } = JSON.parse(stdout);
    assert.deepEqual([hostname, role, closedPorts], ['two', 'worker', []]);
    const file = await two.sh(
      'stat -c %a /etc/default/skein-worker; cat /etc/default/skein-worker',
    );
    assert.match(file, /^600\nSKEIN_OPTIONS=".*--join-addr .*"\n$/);
  });

  await t.test('[SSH6] the prompt of a ProxyCommand is shown while it waits', async () => {
    await laptop.write('proxy', PROXY, '755');
    await laptop.write(
      '.ssh/config',
      `Host sso-*\nHostName ${one.address}\nProxyCommand ./proxy %h\n`,
    );
    await laptop.sh(`${infoLine('sso-file')} 2>seen`);
    assert.equal(
      await laptop.sh('grep -v Maintenance seen; rm seen'),
      'Sign in at https://sso.test/1\n',
    );
    const shown = await laptop.sh('script -qefc "$1" seen </dev/null', infoLine('sso-terminal'));
    assert.match(shown, /^At a terminal\r\nSign in at /);
    assert.doesNotMatch(shown, /debug1/);
    await fails(/the host refused the login/, 'info', '--socket=ssh://stranger@sso-file');
  });

  await t.test('[REM1] [REM2] a stack is deployed to the context of its file', async () => {
    await laptop.write('compose.yaml', STACK);
    await two.sh('mkdir /var/lib/www');
    await laptop.sh(`sed -i 's/^current: .*/current: default/' .config/skein/contexts.yaml`);
    const { stderr } = await skein('stack', 'deploy', '-c', 'compose.yaml', '--timeout=2m', 'shop');
    assert.match(stderr, /^Cluster: prod /);
    await skein('context', 'use', 'prod');
  });

  await t.test('logs, exec, cp and backup work', async () => {
    await laptop.sh('head -c 3000000 /dev/urandom > data');
    const [logs, exec] = await Promise.all([
      skein('service', 'logs', '--raw', 'shop_web'),
      skein('exec', 'shop_web', 'uname', '-n'),
      skein('cp', 'data', 'shop_web:/var/lib/www/data'),
      skein('cluster', 'backup', '--unencrypted', 'cluster.backup'),
    ]);
    assert.deepEqual([logs, exec.stdout], [{ stdout: 'started\n', stderr: '' }, 'two\n']);
    await laptop.sh('test -s cluster.backup');
  });

  await t.test('a port of a task is forwarded', async () => {
    const server = ['none', 'sh', '-c', 'exec busybox httpd -f -p "$PORT" -h /var/lib/www'];
    const flags = ['--name=files', '--publish=8080:8123', '--constraint=node.hostname==two'];
    await skein('service', 'create', '--timeout=2m', ...flags, ...server);
    await whileRunning(
      ['port-forward', '--format=json', 'files', '0:8123'],
      async ({ address }) => {
        await laptop.sh(
          'curl -sSf --retry 10 --retry-all-errors "http://$1/data" | cmp - data',
          address,
        );
      },
    );
  });

  await t.test("the console's port is forwarded", () =>
    whileRunning(['console', '--format=json'], async ({ url }) => {
      assert.match(url, /^http:\/\/127\.0\.0\.1:\d+\/#./);
      assert.match(await laptop.sh('curl -sSf "$1"', url), /<title>Skein/);
    }),
  );

  await t.test('[SSH3] a context skips hosts that are not managers of its cluster', async () => {
    const own = await laptop.sh(`sed -n 's/.*cluster: //p' .config/skein/contexts.yaml`);
    await laptop.write(
      'other/skein/contexts.yaml',
      `contexts:
  - { name: several, cluster: ${own.trim()}, addresses: ['${first}:23', '${second}', 'ssh://admin@${one.address}'] }
  - { name: stale, cluster: another, addresses: ['${first}'] }\n`,
    );
    const info = (context: string) =>
      laptop.try(
        'XDG_CONFIG_HOME=/var/lib/home/root/other',
        ...command(['info', '--format=json', `--context=${context}`]),
      );
    const [several, stale] = await Promise.all([
      info('several'),
      info('stale'),
      fails(
        /permission denied on \/var\/run\/skein.sock; log in as root/,
        'info',
        `--socket=ssh://guest@${one.address}`,
      ),
    ]);
    assert.equal(several.code, 0, several.stderr);
    assert.equal(JSON.parse(several.stdout).node.hostname, 'one');
    assert.match(
      stale.stderr,
      /the host belongs to cluster \w+, not to this context's cluster another/,
    );
  });

  await t.test('a node of a cluster is not taken for another one', () =>
    fails(/it is a worker of another cluster/, 'cluster', 'init', second, ...SETUP),
  );

  const docker = join(cliDirectory(DEFAULT_CLI), 'bin/docker');
  const skip = !existsSync(docker) && 'needs a recent Docker CLI';
  await t.test('the Docker CLI reaches the cluster of an added context', { skip }, async () => {
    for (const host of [laptop, one]) await host.sh('ln -s "$1" /usr/local/bin/docker', docker);
    // Docker's own SSH transport does not survive a login shell that prints.
    await one.sh('rm .bashrc');
    await skein('context', 'add', 'again', first);
    await skein('context', 'docker', '--context=again');
    assert.match(await laptop.sh('docker service ls'), /shop_web +replicated +1\/1/);
  });
});
