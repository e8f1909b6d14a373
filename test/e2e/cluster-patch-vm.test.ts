/** `cluster patch` on a single server with a kernel of its own, which really reboots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBinary } from '../chaos/real/lab/cache.ts';
import { installScript, publishScript, statusScript } from '../support/patch/packages.ts';
import { TEST_BINARY } from '../support/skein-command.ts';
import { Undo } from '../support/undo.ts';
import { VmLab, whyNoVms } from '../support/vm-lab.ts';

const OPTIONS = { skip: whyNoVms() ?? false, timeout: 3_600_000 };
const SLOWDOWN = 3;
const BOOT_ID = 'cat /proc/sys/kernel/random/boot_id';

/** The page has one line for each start of the task. */
const STACK = `services:
  web:
    image: box
    command: [busybox, sh, -c, 'echo start >>/data/index.html; exec busybox httpd -f -h /data']
    stop_signal: SIGKILL
    ports: ['8080:80']
    volumes: ['data:/data']
volumes: { data: }
`;

test('cluster patch reboots a virtual machine, and ends when it serves', OPTIONS, async (t) => {
  using undo = new Undo();
  const binary = TEST_BINARY ?? (await buildBinary());
  const lab = new VmLab(undo, SLOWDOWN);
  const skein = async (line: string): Promise<void> => {
    const words = [...lab.clock(), binary, ...line.split(' '), '--timeout=15m'];
    t.diagnostic(`$ skein ${line}\n${await lab.sh('"$@" 2>&1', ...words)}`);
  };
  lab.write('shop.yaml', STACK);
  const vm = await lab.boot();
  await vm.importImage('box');
  await vm.sh(installScript('example'));
  await vm.sh(publishScript('example', 2));
  await skein(`cluster init ${vm.login}`);
  await skein('stack deploy shop --resolve-image=never -c shop.yaml');
  const firstBoot = await vm.sh(BOOT_ID);

  await Promise.all([skein('cluster patch --yes'), vm.startWhenOff()]);
  assert.equal(await lab.sh(`curl -fsS -m 60 http://${vm.address}:8080`), 'start\nstart');
  assert.notEqual(await vm.sh(BOOT_ID), firstBoot);
  assert.equal(await vm.sh(statusScript('example')), 'installed 2');
  await skein('cluster patch --dry-run');
});
