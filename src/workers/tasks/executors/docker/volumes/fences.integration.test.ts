/** Fences on a real engine, with the oldest and the newest nft. */
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { uptime } from 'node:os';
import { basename, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { createSecureContext } from 'node:tls';
import { TestMesh } from '../../../../../../test/support/mesh.ts';
import { NEW_PROGRAMS, OLD_PROGRAMS } from '../../../../../../test/support/program-versions.ts';
import { until } from '../../../../../../test/support/until.ts';
import { RUNS_LONG } from '../../../../../../test/support/long.ts';
import { testCluster } from '../../../../../main/cluster/ca/testing/identities.ts';
import { Role } from '../../../../../main/cluster/rpc/authorise.ts';
import { defaultEngineVersion } from '../testing/engine-versions.ts';
import {
  bridgeSettings,
  networkingConfig,
} from '../../../../../shared/host/docker/network-settings.ts';
import { containerTable, extendFence, leaseMsIn } from '../../../../../shared/host/fence-rules.ts';
import { askForOffer } from '../../../../../shared/host/peers/lease-renewal.ts';
import { Peers } from '../../../../../shared/host/peers/peers.ts';
import { TASK_ID_LABEL } from '../../../../../shared/model/names.ts';
import { PREDEFINED_LABEL } from '../../../../../shared/model/networks/networks.ts';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { Fences } from './fences.ts';
import { NODE_ID_LABEL } from '../settings.ts';
import { IMAGE, OwnEngine, whyNoEngine } from '../testing/own-engine.ts';

const WAIT_MS = 60_000;
const LONG_S = 77_000;
const LEASE_MS = 25_000;
const ADDRESS = '10.0.1.5';
const TASK = Task.create({
  id: 'task1',
  networks: [
    {
      network: { id: 'net1', ipam: { configs: [{ subnet: '10.0.1.0/24' }] } },
      addresses: [`${ADDRESS}/24`],
    },
  ],
});

function lease(fences: Fences, seconds: number | undefined, leaseMs = LEASE_MS): Fences {
  fences.set([{ name: 'data', untilUptimeMs: seconds && (uptime() + seconds) * 1000, leaseMs }]);
  return fences;
}
const enforce = async (fences: Fences): Promise<void> =>
  assert.deepEqual(await fences.enforce(), []);

/** CI runs this file on two versions of Docker, and gives each of them one nft. */
const NFT_VERSIONS = RUNS_LONG
  ? [OLD_PROGRAMS, NEW_PROGRAMS]
  : [defaultEngineVersion() === '20.10' ? OLD_PROGRAMS : NEW_PROGRAMS];

const skip = (await whyNoEngine()) ?? (OLD_PROGRAMS.skip || NEW_PROGRAMS.skip);

describe('fences', { skip }, () => {
  let engine: OwnEngine;
  let host: string;

  /** This process stands for a node on the engine's host, so its nft has to run there. */
  function useNft(directory: string): void {
    const script = `#!/bin/sh
      [ /proc/self/ns/net -ef /proc/${process.pid}/ns/net ] && exec nsenter ${host} ${directory}/nft "$@"
      exec ${directory}/nft "$@"`;
    writeFileSync(join(engine.directory, 'nft'), script, { mode: 0o755 });
  }

  before(async () => {
    engine = await OwnEngine.start();
    host = `--net=/run/netns/${basename(engine.directory)}`;
    process.env['PATH'] = `${engine.directory}:${process.env['PATH']}`;
    useNft('/usr/sbin');
    // After a test's flush, the engine could not create it.
    const IPAM = { Config: [{ Subnet: '10.0.2.0/24' }, { Subnet: 'fd00:2::/64' }] };
    await engine.docker.createNetwork({ Name: 'own', EnableIPv6: true, IPAM });
    for (const each of TASK.networks)
      await engine.docker.createNetwork(bridgeSettings(each, false));
  });
  after(() => engine.stop());

  const newThread = (): Fences => new Fences(engine.docker, 'node1', () => true);
  const hostTables = (): string => String(execFileSync('nsenter', [host, 'nft', 'list', 'tables']));
  const answers = (seconds: number, address = ADDRESS): boolean =>
    spawnSync('nsenter', [host, 'busybox', 'ping', '-c1', `-W${seconds}`, address]).status === 0;
  const assertOpen = (): void => assert.ok(answers(30), 'the container is fenced');
  const assertClosed = (): void => assert.ok(!answers(1), 'the container is not fenced');

  async function createWriter(NetworkMode = 'skein-net1') {
    const container = await engine.docker.createContainer({
      Image: IMAGE,
      StopSignal: 'SIGKILL',
      Cmd: ['nc', '-ll', '-p', '5432', '-e', 'cat'],
      Labels: { [NODE_ID_LABEL]: 'node1', [TASK_ID_LABEL]: TASK.id },
      HostConfig: { NetworkMode, Binds: ['data:/data', 'other:/read only:ro'] },
      ...(NetworkMode === 'skein-net1' && networkingConfig(TASK, 41)),
    });
    return {
      containerId: container.id,
      volumes: ['data'],
      start: () => container.start(),
      [Symbol.asyncDispose]: () => container.remove({ force: true }),
    };
  }

  for (const { name, directory } of NFT_VERSIONS) {
    test(`[FENCE1] [FENCE2] with the nft of ${name}, a session is answered only during the lease`, async () => {
      useNft(directory);
      await using writer = await createWriter();
      const fences = lease(newThread(), LONG_S);
      await fences.starting(TASK, writer, async () => {
        await writer.start();
        assertOpen();
        await enforce(lease(fences, 0));
        assertClosed();
        await enforce(lease(fences, LONG_S));
      });
      assert.doesNotMatch(hostTables(), /skein/);
      using session = spawn('nsenter', [host, 'busybox', 'nc', ADDRESS, '5432']);
      let received = '';
      session.stdout.on('data', (data) => (received += String(data)));
      session.stdin.write('a');
      await once(session.stdout, 'data');

      await enforce(lease(fences, 2));
      execFileSync('nsenter', [host, 'nft', 'flush', 'ruleset']);
      await until('the kernel ends the lease', WAIT_MS, () => !answers(1));
      session.stdin.write('b');
      // Less than a second must not become a timeout of 0.
      await enforce(lease(fences, 0.9));
      assertClosed();
      assert.equal(received, 'a');
      await enforce(lease(fences, LONG_S));
      await until('the session continues', WAIT_MS, () => received === 'ab');
    });

    test(`[FENCE5] with the nft of ${name}, a fence is extended only as the daemon has left it`, async () => {
      useNft(directory);
      await using writer = await createWriter();
      const fences = lease(newThread(), LONG_S);
      await fences.starting(TASK, writer, writer.start);
      const { State } = await engine.docker.getContainer(writer.containerId).inspect();
      const table = containerTable(`/proc/${State.Pid}/ns/net`);
      const extend = (seconds: number): Promise<void> =>
        extendFence(table, {
          name: 'data',
          untilUptimeMs: Math.round((uptime() + seconds) * 1000),
          leaseMs: LEASE_MS,
        });
      await extend(2);
      await until('the kernel ends the lease', WAIT_MS, () => !answers(1));
      await enforce(lease(newThread(), undefined));
      assert.equal(await leaseMsIn(table, 'data'), LEASE_MS);
      await extend(LONG_S);
      assertOpen();

      await enforce(lease(fences, LONG_S, 2 * LEASE_MS));
      await assert.rejects(extend(LONG_S));
      await enforce(lease(fences, 0));
      assert.equal(await leaseMsIn(table, 'data'), undefined);
      await assert.rejects(extend(LONG_S));
      assertClosed();
    });
  }

  test('[LEASE18] [LEASE19] a renewal counts from its offer, which needs an open fence and a disk that takes writes', async (t) => {
    const cluster = await testCluster();
    await using mesh = new TestMesh(['127.0.0.1']);
    await mesh.identify(cluster, 'node1');
    const {
      certificatePem: cert,
      keyPem: key,
      rootPem: ca,
    } = await cluster.member('leader', Role.MANAGER);
    const context = createSecureContext({ cert, key, ca });
    const peers = new Peers(() => ({ clusterId: cluster.organization, context }));
    t.after(() => peers.end());
    const node = { nodeId: 'node1', address: await mesh.address() };
    await using writer = await createWriter();
    const fences = lease(newThread(), LONG_S, 3000);
    await fences.starting(TASK, writer, writer.start);
    const { Id: containerId, State } = await engine.docker
      .getContainer(writer.containerId)
      .inspect();
    const asked = { containerId, pid: State.Pid, volume: 'data', target: '/data' };
    const offer = (own = {}) =>
      askForOffer(peers.session(node) ?? assert.fail(), { ...asked, ...own }, WAIT_MS);

    // A slow disk counts as working at first.
    await until(
      'a read-only disk gets no offer',
      WAIT_MS,
      async () => !(await offer({ target: '/read only' })),
    );
    for (const own of [{ volume: 'other' }, { containerId: 'c'.repeat(64) }])
      assert.equal(await offer(own), undefined);
    const accept = (await offer()) ?? assert.fail('there is no offer');
    const offeredS = uptime();
    await until('less than a second of the offer is left', WAIT_MS, () => uptime() > offeredS + 2);
    assert.equal(await accept(), true);
    assertClosed();
    await enforce(lease(fences, 0));
    assert.deepEqual([await offer(), await accept()], [undefined, false]);
  });

  test('[FENCE2] [FENCE3] new threads finish a start, keep a lease, and remove a fence', async () => {
    await using writer = await createWriter();
    for (const seconds of [0, undefined])
      await assert.rejects(
        lease(newThread(), seconds).starting(TASK, writer, writer.start),
        /waiting for the lease of volume data/,
      );
    await new Promise((resolve, reject) => {
      const crash = () => new Promise(() => resolve(writer.start()));
      lease(newThread(), LONG_S).starting(TASK, writer, crash).catch(reject);
    });
    assert.match(hostTables(), /skein_start/);
    await enforce(lease(newThread(), undefined));
    assert.doesNotMatch(hostTables(), /skein/);
    assertClosed();
    await enforce(newThread());
    assertOpen();
    await enforce(lease(newThread(), LONG_S));
    await enforce(lease(newThread(), undefined));
    assertOpen();
  });

  test('[FENCE1] [FENCE2] addresses that the engine chooses are fenced, also those of IPv6', async () => {
    const annotations = { name: 'own', labels: { [PREDEFINED_LABEL]: 'true' } };
    const task = Task.create({ id: TASK.id, networks: [{ network: { spec: { annotations } } }] });
    const addresses = ['10.0.2.2', 'fd00:2::2'];
    await using writer = await createWriter('own');
    const fences = lease(newThread(), LONG_S);
    const opensAndCloses = async (): Promise<void> => {
      await enforce(lease(fences, LONG_S));
      await until('both addresses answer', WAIT_MS, () =>
        addresses.every((each) => answers(1, each)),
      );
      await enforce(lease(fences, 0));
      assert.deepEqual(
        addresses.filter((each) => answers(1, each)),
        [],
      );
    };
    await fences.starting(task, writer, () => writer.start().then(opensAndCloses));
    await opensAndCloses();
  });

  test("[FENCE4] a writer on the host's network does not start, and is reported if it runs", async () => {
    await using writer = await createWriter('host');
    const fences = lease(newThread(), LONG_S);
    await assert.rejects(fences.starting(TASK, writer, writer.start), /cannot fence volume data/);
    await writer.start();
    assert.deepEqual(await fences.enforce(), [
      { name: 'data', problem: "its container uses the host's network", isOpen: true },
    ]);
    assert.doesNotMatch(hostTables(), /skein/);
  });

  test('[FENCE3] a fence that arrives during a start is set afterwards, and renewed without the engine', async () => {
    await using writer = await createWriter();
    const fences = newThread();
    await fences.starting(TASK, writer, async () => {
      assert.match((await lease(fences, 0).enforce())[0]?.problem ?? '', /still starting/);
      await writer.start();
    });
    await enforce(fences);
    await engine.kill();
    try {
      assertClosed();
      await enforce(lease(fences, LONG_S));
      assertOpen();
      await assert.rejects(lease(newThread(), LONG_S).enforce(), /cannot examine/);
    } finally {
      await engine.launch();
    }
  });
});
