/** What a node reserves on a server with 1 GB. These settings are the kernel's, so the test needs a virtual machine. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildBinary } from '../chaos/real/lab/cache.ts';
import { TEST_BINARY } from '../support/skein-command.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { type Vm, VmLab, whyNoVms } from '../support/vm-lab.ts';

const OPTIONS = { skip: whyNoVms() ?? false, timeout: 3_600_000 };
const SLOWDOWN = 3;
const WAIT_MS = 900_000;
/** Frequent questions would take the CPU from the machine. */
const PAUSE_MS = 3000;
const TABLE_MAX = 'net.netfilter.nf_conntrack_max';

const STACK = `services:
  web: { image: box, command: [busybox, httpd, -f], ports: ['8080:80'] }
  worker: { image: box, command: [busybox, sleep, '9999'] }
`;

/** `dd` fills one huge block: with so many MiB at once, and then slowly. The kernel alone would end a fast leak. */
const LEAK = `{
  busybox dd if=/dev/zero bs=1M count=$1
  while busybox dd if=/dev/zero bs=1M count=2; do busybox sleep 1; done
} | busybox dd of=/dev/null bs=900M iflag=fullblock`;

type Server = {
  readonly lab: VmLab;
  readonly vm: Vm;
  readonly binary: string;
};

async function awaitProblem({ lab, binary }: Server, code: string, name: string): Promise<void> {
  await until(`${name} has the problem ${code}`, WAIT_MS, async () => {
    await sleep(PAUSE_MS);
    const list = await lab.sh('"$@" problems --format json || true', ...lab.clock(), binary);
    return list
      .split('\n')
      .some((line) => line.includes(`"code":"${code}"`) && line.includes(`"name":"${name}"`));
  });
}

async function checkReserve({ vm }: Server): Promise<void> {
  for (const unit of ['.', 'skein-manager.service', 'skein-traffic-*', 'docker.service']) {
    const bytes = await vm.sh(`cat /sys/fs/cgroup/system.slice/${unit}/memory.low`);
    assert.ok(Number(bytes) > 0, unit);
  }
  for (const pid of ['systemctl show --value -p MainPID skein-manager', 'pgrep -x skein-traffic'])
    assert.match(await vm.sh(`cat /proc/$(${pid})/status`), /VmLck:\s+[1-9]/);
}

async function checkLeak(server: Server): Promise<void> {
  const { lab, vm } = server;
  const survivors = `systemctl show -p MainPID skein-manager docker; pgrep -x skein-traffic; docker ps -q`;
  const before = await vm.sh(survivors);
  const leak = vm.sh(`mib=$(awk '/^MemAvailable/ { print int($2 / 1024) - 50 }' /proc/meminfo)
    docker exec $(docker ps -qf name=shop_worker) busybox sh /leak $mib 2>/dev/null || echo $?`);
  do await lab.sh(`curl -fsS -m 30 http://${vm.address}:8080`);
  while ((await Promise.race([leak, sleep(PAUSE_MS)])) === undefined);
  assert.equal(await leak, '137');
  await awaitProblem(server, 'out-of-memory', 'shop_worker');
  assert.equal(await vm.sh(survivors), before);
}

async function checkTable(server: Server): Promise<void> {
  const { lab, vm } = server;
  const size = Number(await vm.sh(`sysctl -n ${TABLE_MAX}`));
  assert.ok(size > 100_000, `the table has ${size} entries`);
  await vm.sh(`for port in $(seq 20); do
      conntrack -I -p udp -s 127.0.0.2 -d 127.0.0.3 --sport $port --dport 9 -t 3600 -u SEEN_REPLY,ASSURED
    done
    sysctl -w ${TABLE_MAX}=20`);
  // The laptop's SSH connection is already in the table.
  await awaitProblem(server, 'connection-table', 'h1');
  await vm.sh(`sysctl -w ${TABLE_MAX}=${size}`);
  await lab.sh(`curl -fsS -m 30 http://${vm.address}:8080`);
}

async function checkWatchdog(server: Server): Promise<void> {
  await server.vm.sh(`pid=$(systemctl show --value -p MainPID skein-manager)
    kill -STOP $pid
    while [ -e /proc/$pid ]; do sleep 2; done`);
  await awaitProblem(server, 'watchdog', 'h1');
}

test('a server with 1 GB', OPTIONS, async (t) => {
  using undo = new Undo();
  const binary = TEST_BINARY ?? (await buildBinary());
  const lab = new VmLab(undo, SLOWDOWN);
  lab.write('box/index.html', 'hello');
  lab.write('box/leak', LEAK);
  lab.write('shop.yaml', STACK);
  const vm = await lab.boot();
  await vm.importImage('box');
  await lab.sh('"$1" cluster init "$2" --timeout=15m', binary, vm.login);
  await lab.sh('"$1" stack deploy shop --resolve-image=never --timeout=15m -c shop.yaml', binary);
  const server = { lab, vm, binary };

  await t.test('[OOM6] Skein and Docker have reserved memory', () => checkReserve(server));
  await t.test('[OOM9] a leak is killed while another service answers', () => checkLeak(server));
  await t.test('[OOM8] the connection table is sized, and listed when full', () =>
    checkTable(server),
  );
  await t.test('[PRB72] a kill by the watchdog is listed', () => checkWatchdog(server));
});
