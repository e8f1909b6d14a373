/** `cluster patch` on two Debian servers whose packages, Docker or systemd get in its way. The second has uutils. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBinary } from '../chaos/real/lab/cache.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop } from '../support/laptop.ts';
import { WAIT_MS, whyNoPatchLab } from '../support/patch/lab.ts';
import { installScript, publishScript, statusScript } from '../support/patch/packages.ts';
import { TEST_BINARY } from '../support/skein-command.ts';
import type { SshHost } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const OPTIONS = { skip: whyNoPatchLab() ?? false, timeout: 2_400_000 };

/** Its data is on the manager, so the worker is patched first and gets no task. */
const STACK = `services:
  web:
    build: { dockerfile_inline: "FROM scratch\\nCOPY busybox /" }
    command: [/busybox, sh, -c, 'echo hello >/index.html; exec /busybox httpd -f -h /']
    stop_signal: SIGKILL
    ports: ['8080:80']
    volumes: ['data:/data']
    deploy: { placement: { constraints: [node.role == manager] } }
volumes: { data: }
`;

/** Docker still answers. */
const BREAK_RUNC = `runc=$(command -v runc); mv $runc $runc.real
printf "%s\\n" "#!/bin/sh" "case \\" \\$* \\" in *\\" create \\"*) exit 1;; esac" "exec $runc.real \\"\\$@\\"" >$runc; chmod 755 $runc`;
const REPAIR_RUNC = 'runc=$(command -v runc); [ ! -e $runc.real ] || mv $runc.real $runc';
const INHIBIT = 'systemd-run --quiet systemd-inhibit --what=shutdown --mode=block sleep 15';

async function bootWhenOff(server: SshHost): Promise<void> {
  await until('it is off', WAIT_MS, () => !server.isOn);
  await server.powerOn();
}

test('cluster patch keeps the site up on two servers with faults', OPTIONS, async (t) => {
  using undo = new Undo();
  const binary = TEST_BINARY ?? (await buildBinary());
  const { laptop, addDebian, skein } = await bootLaptop(undo, new LabNetwork(undo), {
    stack: 'app',
    images: [],
  });
  const servers = await Promise.all([addDebian('trixie', 'manager'), addDebian('forky', 'worker')]);
  const [manager, worker] = servers;
  const setup = [`--package=${binary}`, '--install-docker', '--timeout=5m'];
  await skein('cluster', 'init', `ssh://admin@${manager.address}`, ...setup);
  await skein('node', 'add', `ssh://admin@${worker.address}`, ...setup);
  for (const server of servers) await server.sh(installScript('example'));
  await laptop.write('app/compose.yaml', STACK);
  await laptop.sh('cp "$(command -v busybox)" app/');
  await skein('stack', 'deploy', '-c', 'app/compose.yaml', '--timeout=5m', 'app');

  const versions = () => Promise.all(servers.map((each) => each.sh(statusScript('example'))));
  const nodes = () => skein('node', 'ls', '--format={{.Hostname}} {{.Availability}}');
  async function patch(code: number, ...rebooted: readonly SshHost[]): Promise<string> {
    const [result] = await Promise.all([
      laptop.try('sh', '-c', './skein cluster patch --yes --timeout=3m 2>&1'),
      ...rebooted.map(bootWhenOff),
    ]);
    t.diagnostic(result.stdout);
    assert.equal(result.code, code, result.stdout);
    assert.equal(await laptop.sh(`curl -fsS -m 10 http://${manager.address}:8080`), 'hello\n');
    return result.stdout;
  }

  await t.test('[PAT14] a package that was broken before is refused', async () => {
    await manager.sh(`${publishScript('loader', 1, 'exit 1')}\n! dpkg --install $file`);
    assert.match(await patch(1), /manager.*an earlier installation of loader has failed/);
    await manager.sh('dpkg --purge loader');
  });

  await t.test('[PAT11] a server that starts no container stops the run', async () => {
    await manager.sh(`${installScript('held')}\napt-mark hold held\n${publishScript('held', 2)}`);
    for (const server of servers) await server.sh(publishScript('example', 2, BREAK_RUNC));
    const output = await patch(1, worker);
    assert.match(output, /apt keeps back held on manager/);
    assert.match(
      output,
      /cannot start a test container on worker after[^]*worker stays drained, because it cannot start a container/,
    );
    assert.deepEqual(await versions(), ['installed 1', 'installed 2']);
    await until('the patch is a problem', WAIT_MS, async () =>
      (await laptop.try('./skein', 'problems')).stdout.includes('skein cluster patch'),
    );
  });

  await t.test(
    '[PAT12] a server that still works is no longer drained after its patch has failed',
    async () => {
      await worker.sh(publishScript('example', 3, REPAIR_RUNC));
      await manager.sh(publishScript('example', 3, 'echo no boot device; exit 1'));
      assert.match(await patch(1, worker), /no boot device[^]*manager is no longer drained/);
      assert.deepEqual(await versions(), ['half-configured 3', 'installed 3']);
      assert.doesNotMatch(await nodes(), /drain/i);
    },
  );

  await t.test('[PAT16] the next run finishes, and repeats a refused reboot', async () => {
    await manager.sh(publishScript('example', 4, INHIBIT));
    assert.match(await patch(0, manager), /app_web was down for/);
    assert.deepEqual(await versions(), ['installed 4', 'installed 3']);
    for (const server of servers)
      assert.doesNotMatch(await server.sh('docker ps --all; docker images'), /skein-start-test/);
    assert.doesNotMatch(
      await skein('node', 'inspect', 'manager', 'worker'),
      /com\.skein\.patching/,
    );
  });
});
