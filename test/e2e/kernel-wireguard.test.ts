/**
 * A worker on Debian's own kernel shares an encrypted network with a worker on this host, whose kernel may lack
 * WireGuard. It runs only with SKEIN_TEST_QEMU=1, because emulation is slow.
 */
import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { wireGuardKey } from '../../src/shared/model/nodes/engines.ts';
import { wireGuardNames } from '../../src/shared/model/networks/tunnels.ts';
import type { Task } from '../../src/shared/wire/gen/objects.ts';
import { Lab } from '../support/lab.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { containerOf } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { VirtualMachine, WANTS_QEMU } from '../support/virtual-machine.ts';

const TIMEOUT_MS = 600_000;
const BYTES = 3_000_000;
const SERVE = `head -c ${BYTES} /dev/zero >/large; exec httpd -f`;

const download = (service: string): string =>
  `timeout 60 wget -qO- http://${service}/large | wc -c`;

async function skein(lab: Lab, ...args: readonly string[]): Promise<void> {
  const { code, stderr } = await lab.skein(...args);
  assert.equal(code, 0, stderr);
}

async function startGuestWorker(lab: Lab, guest: VirtualMachine, address: string): Promise<void> {
  const { worker } = (await lab.swarm.cluster()).rootCa.joinTokens;
  await guest.sh(`
    ip link set lo up; ip link set eth0 up; ip addr add ${address}/24 dev eth0
    /modprobe -a overlay br_netfilter
    # dockerd would not wait long enough for a containerd of its own.
    echo 'disabled_plugins = ["cri"]' >/etc/containerd.toml
    containerd -c /etc/containerd.toml >/tmp/containerd.log 2>&1 &
    until [ -S /run/containerd/containerd.sock ]; do kill -0 $!; sleep 2; done
    dockerd --containerd=/run/containerd/containerd.sock >/tmp/dockerd.log 2>&1 &
    mkdir -p /image/bin; cp /usr/bin/busybox /image/bin; /image/bin/busybox --install /image/bin
    until grep -q 'API listen' /tmp/dockerd.log; do kill -0 $!; sleep 2; done
    tar -C /image -c . | docker import - busybox:latest`);
  await guest.setClock();
  await guest.sh(`
    DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1 ${skeinCommand().join(' ')} worker --hostname=guest --executor=docker \
      --join-addr=${lab.address} --join-token=${worker} >/tmp/skein.log 2>&1 &
    echo $! >/tmp/skein.pid`);
  await lab.swarm.readyNode('guest', TIMEOUT_MS);
}

async function serve(lab: Lab, name: string, target: string): Promise<Task> {
  const service = await lab.swarm.createService({
    annotations: { name },
    task: {
      runtime: {
        case: 'container',
        value: { image: 'busybox:latest', command: ['sh', '-c', SERVE] },
      },
      placement: { constraints: [`node.hostname==${name}`] },
      networks: [{ target }],
    },
    mode: { case: 'replicated', value: { replicas: 1n } },
  });
  return (await lab.swarm.running(service, 1, TIMEOUT_MS))[0] ?? assert.fail('no task');
}

async function checkNetwork(t: TestContext, lab: Lab, guest: VirtualMachine): Promise<void> {
  const { engine, namespace } = await lab.startEngine('peer');
  const prefix = [...namespace.prefix, 'env', 'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1'];
  await lab.startWorkerIn(
    prefix,
    'peer',
    '--executor=docker',
    `--engine-addr=unix://${engine.socketPath}`,
  );
  await lab.swarm.readyNode('peer', TIMEOUT_MS);
  const spec = {
    annotations: { name: 'back' },
    driverConfig: { name: 'overlay', options: { encrypted: '' } },
  };
  const networkId = (await lab.swarm.control.CreateNetwork({ spec })).network?.id ?? '';
  const [own, other] = await Promise.all([
    serve(lab, 'guest', networkId),
    serve(lab, 'peer', networkId),
  ]);
  const { path, device } = wireGuardNames(await guest.sh('readlink /proc/self/ns/net'));
  const wg = (field: string): Promise<string> =>
    guest.sh(`nsenter --net=${path} wg show ${device} ${field}`);
  const fromPeer = (script: string): Promise<string> =>
    engine.inside(containerOf(other), 'sh', '-c', script);
  const fromGuest = (script: string): Promise<string> =>
    guest.sh(`docker exec ${containerOf(own)} sh -c '${script}'`);
  const reaches = (from: typeof fromPeer, service: string): Promise<unknown> =>
    until(
      `a download from ${service}`,
      TIMEOUT_MS,
      async () => Number(await from(download(service))) === BYTES,
    );

  await t.test("traffic by service name passes through the kernel's WireGuard", async () => {
    await reaches(fromPeer, 'guest');
    await reaches(fromGuest, 'peer');
    // The interface of wireguard-go has the type tun.
    assert.ok(
      (await guest.sh(`nsenter --net=${path} ip link show type wireguard`)).includes(device),
    );
    const [key, received, sent] = (await wg('transfer')).split(/\s+/);
    assert.equal(key, wireGuardKey(await lab.swarm.node(other.nodeId)));
    assert.ok(Number(received) > BYTES && Number(sent) > BYTES, `${received} and ${sent} bytes`);
  });
  await t.test('traffic continues after the WireGuard keys are renewed', async () => {
    const [ownKey, peerKey] = [await wg('public-key'), await wg('peers')];
    await guest.setClock();
    await skein(lab, 'cluster', 'ca', '--rotate', '--detach');
    await until(
      'both keys have changed',
      TIMEOUT_MS,
      async () => (await wg('public-key')) !== ownKey && (await wg('peers')) !== peerKey,
    );
    await reaches(fromPeer, 'guest');
  });
  await t.test('traffic continues while the worker is down', async () => {
    const address = await fromPeer('hostname -i');
    await guest.sh('kill -KILL $(cat /tmp/skein.pid)');
    await reaches(fromGuest, address);
  });
}

if (WANTS_QEMU) {
  test("an encrypted network on Debian's kernel", { timeout: 1_800_000 }, async (t) => {
    using lab = new Lab();
    using undo = new Undo();
    const { device: tap, address } = lab.network.tap();
    const shared = [join(import.meta.dirname, '../..'), dirname(skeinCommand()[0])];
    const guest = await VirtualMachine.boot({ directory: lab.folder('guest'), tap, shared, undo });
    t.diagnostic(`Linux ${await guest.sh('uname -r')}`);
    await lab.startManager();
    // An emulated node can be too slow for the default.
    await skein(lab, 'cluster', 'update', '--dispatcher-heartbeat=10m');
    try {
      await startGuestWorker(lab, guest, address);
      await checkNetwork(t, lab, guest);
    } finally {
      t.diagnostic(await guest.sh('tail -n 15 /tmp/*.log'));
    }
  });
}
