/**
 * The operations. To add one, add an entry to `OPERATIONS`. Each starts from three active nodes and
 * returns to them, so any step can be left out of a list.
 */
import assert from 'node:assert/strict';
import { randomBytes, X509Certificate } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import { APP_DEPLOYS } from './app-deploys.ts';
import { APP_RESTORES } from './app-restore.ts';
import { CLOCK_FAILOVER } from './clock-step.ts';
import type { Cluster } from './cluster.ts';
import { assertRecorded, assertRelease, DEPLOYS } from './deploys.ts';
import { awaitDown, FAILOVER_OPERATIONS, failOver } from './failovers.ts';
import { FAULTS } from './faults.ts';
import { DISK_COPIES } from './disk-copies.ts';
import { FIREWALL_OPERATIONS } from './firewalls.ts';
import { HAZARDS } from './hazards.ts';
import type { Host } from './lab/host.ts';
import { POOL_PATH, VOLUME } from './observations.ts';
import { RETURN_OLD_SERVER } from './old-server.ts';
import { DEPLOY_FILES } from './sent-files.ts';
import { FAIL_ONCE } from './one-time.ts';
import { SCALE_SHARED } from './shared-volume.ts';
import { SNAPSHOTS } from './snapshots.ts';
import type { Operation, Scene } from './step.ts';
import { TRAFFIC_OPERATIONS } from './traffic.ts';
import { TWO_VOLUMES } from './two-volumes.ts';
import { WRITER_OPERATIONS } from './writers/operations.ts';

const WAIT_MS = 150_000;

async function assertOrders({ hosts, clients }: Cluster): Promise<void> {
  await Promise.all(hosts.map((host) => clients.order(host, 'port')));
}

async function assertManagers(cluster: Cluster, managers: readonly Host[]): Promise<void> {
  for (const manager of managers) {
    // The read waits until the manager has applied what was committed before it.
    await cluster.node(manager, manager);
    assert.equal(
      (await cluster.raftStatus(manager)).members.length,
      managers.length,
      `the members at ${manager.name}`,
    );
  }
}

const certificate = async (on: Host, name: string): Promise<X509Certificate> =>
  new X509Certificate(await on.shell(`cat /var/lib/skein/state/certificates/swarm-${name}.crt`));

const scaleTo = (replicas: number): Operation => ({
  changes: ['web'],
  weight: 0.5,
  async run({ step, cluster, host }) {
    await step.command(host, 'service', 'scale', `shop_web=${replicas}`);
    await step.claim(`${replicas} replicas run`, async () =>
      assert.equal((await cluster.containers('shop_web')).length, replicas),
    );
  },
});

/** According to Docker. */
async function isInPool(host: Host): Promise<boolean> {
  const device = await host.shell(`docker volume inspect -f '{{.Options.device}}' ${VOLUME}`);
  return device.startsWith(POOL_PATH);
}

async function movePool({ step, cluster, host }: Scene, enters: boolean): Promise<void> {
  await step.command(host, 'volume', 'move', enters ? '--pool' : '--no-pool', VOLUME);
  await step.claim(`the database takes orders ${enters ? 'in' : 'outside'} the pool`, async () => {
    const database = await cluster.hostOf('shop_db');
    // A fault may have failed it over since.
    if (database === step.before.database) assert.equal(await isInPool(database), enters);
    await assertOrders(cluster);
  });
}

async function backUp({ step, host }: Scene): Promise<{ id: string; time: string }> {
  return JSON.parse(await step.command(host, 'backup', 'create', '--format=json', VOLUME));
}

async function drain({ step, host, peer }: Scene): Promise<void> {
  step.disturb([host], { isPlanned: true, drains: true, keeps: ['port', 'route'] });
  await step.insist(peer, ['node', 'drain', '--yes', host.name]);
}

export const OPERATIONS = {
  ...DEPLOYS,
  rollback: {
    changes: ['web'],
    leaves: ['rolled-back'],
    async run({ step, cluster, host }) {
      await step.deploy(host, cluster.release(cluster.uniqueName('release')));
      await step.command(host, 'service', 'rollback', 'shop_web');
      await step.claim('every node serves the previous release', () =>
        assertRelease(cluster, step.before.release),
      );
    },
  },
  /** Goes further back than a service's previous spec reaches. */
  'stack-rollback': {
    changes: ['web'],
    leaves: ['rolled-back'],
    async run({ step, cluster, host }) {
      const release = cluster.uniqueName('release');
      await step.deploy(host, cluster.release(release));
      const [number = ''] = (await step.command(host, 'stack', 'history', '-q', 'shop')).split(
        '\n',
      );
      await step.deploy(host, cluster.release(cluster.uniqueName('release')));
      // A change of a label replaces the previous spec, so only the release keeps the image.
      await step.command(host, 'service', 'update', `--label-add=after=${release}`, 'shop_web');
      await step.command(host, 'image', 'prune', '--all');
      step.beginFault();
      await step.deploy(host, ['stack', 'rollback', 'shop', number]);
      await step.claim('every node serves that release', () => assertRelease(cluster, release));
      await step.claim('every manager has recorded the rollback', () =>
        assertRecorded(cluster, Number(number)),
      );
    },
    prepares: true,
  },
  /** The step converges only when the run's service and container are gone. */
  run: {
    changes: ['runs'],
    async run({ step, host }) {
      const script = 'cat /run/secrets/db_password; echo; sleep 8; cat /app/release; exit 7';
      step.afterwards(async () => {
        const runs = step.containersSeen.filter(({ service }) =>
          service.startsWith('shop_web-run-'),
        );
        assert.ok(runs.length <= 1, `the command ran in ${runs.length} containers`);
      });
      const result = await step.attempt(host, ['run', 'shop_web', '--', 'sh', '-c', script]);
      assert.notEqual(result.code, 0, 'the command does not exit with 0');
      if (result.code !== 7) step.require(result);
      const release = step.changes.includes('web') ? '[\\w-]+' : step.before.release;
      assert.match(result.stdout, new RegExp(`^the password of a test\n${release}$`));
    },
  },
  'scale-up': scaleTo(5),
  'scale-down': scaleTo(2),
  'scale-shared': SCALE_SHARED,
  'deploy-files': DEPLOY_FILES,
  restart: {
    changes: ['web'],
    leaves: ['rolled-back'],
    async run({ step, cluster, host }) {
      await step.command(host, 'service', 'restart', 'shop_web');
      await step.claim('no node uses an old replica', async () => {
        const pages = await cluster.clients.pages();
        assert.deepEqual(
          pages.filter(({ replica }) => step.before.containers.some(({ id }) => id === replica)),
          [],
        );
      });
    },
  },
  /** Gives the host a replica of the web service and the single replica, so that the next fault hits both. */
  populate: {
    changes: ['web', 'single'],
    weight: 0,
    async run({ step, cluster, host }) {
      const moveSingle = async (): Promise<void> => {
        if ((await cluster.hostOf('shop_single')) === host) return;
        for (const verb of ['add', 'rm'])
          await step.command(
            host,
            'service',
            'update',
            `--constraint-${verb}=node.hostname==${host.name}`,
            'shop_single',
          );
      };
      await Promise.all([moveSingle(), step.command(host, 'rebalance', 'shop_web')]);
      await step.claim('the host runs both', async () => {
        const services = (await host.containers()).map(({ service }) => service);
        assert.ok(
          services.includes('shop_web') && services.includes('shop_single'),
          services.join(', '),
        );
      });
    },
  },
  /** Large writes, for which the raft log has to grow. */
  configs: {
    changes: ['configs'],
    async run({ step, cluster, host }) {
      for (let count = 0; count < 6; count += 1) {
        const name = cluster.uniqueName('config');
        const content = randomBytes(200_000).toString('hex');
        await step.command(host, 'config', 'create', name, cluster.write(name, content));
        step.afterwards(() =>
          step.expect(`every manager has ${name}`, async () => {
            for (const manager of cluster.managers) {
              const { configs } = await manager.ask(({ control }, options) =>
                control.ListConfigs({ filters: { names: [name] } }, options),
              );
              assert.ok(
                Buffer.from(configs[0]?.spec.data ?? []).toString() === content,
                `it differs at ${manager.name}`,
              );
            }
          }),
        );
      }
    },
  },
  drain: {
    changes: ['nodes', 'database'],
    leaves: ['move-failed'],
    async run(scene) {
      const { step, host, peer } = scene;
      step.afterwards(() =>
        step.command(peer, 'node', 'update', '--availability=active', host.name),
      );
      await drain(scene);
      await step.claim('the node runs no container', async () =>
        assert.deepEqual(await host.containers(), []),
      );
    },
  },
  move: {
    changes: ['database'],
    weight: 2,
    leaves: ['move-failed'],
    async run({ step, cluster, host, peer }) {
      const target = host === step.before.database ? peer : host;
      await step.command(peer, 'volume', 'move', VOLUME, target.name);
      await step.claim(`the database takes orders on ${target.name}`, async () => {
        assert.equal((await cluster.hostOf('shop_db')).name, target.name);
        await assertOrders(cluster);
      });
    },
  },
  /** Moves the volume into its host's pool, or out of it. A host without a pool must refuse. */
  'switch-pool': {
    changes: ['database'],
    weight: 2,
    leaves: ['move-failed'],
    async run(scene) {
      const { step, host } = scene;
      const { database } = step.before;
      const enters = !(await isInPool(database));
      step.beginFault();
      if (database.hasPool) return movePool(scene, enters);
      step.provoke('move-failed');
      const { code } = await step.attempt(host, ['volume', 'move', '--pool', VOLUME]);
      if (!step.hasCompany) assert.notEqual(code, 0, 'the host has no pool');
    },
    prepares: true,
  },
  failover: {
    needsThreeManagers: true,
    changes: ['database', 'nodes'],
    faults: ['kill-skein', 'kill-docker'],
    leaves: ['move-failed'],
    async run({ step, cluster }) {
      const old = step.before.database;
      const [manager] = cluster.others(old);
      await cluster.awaitStandbyCopy();
      await step.inject(FAULTS['power-cut'], old, async () => {
        await awaitDown(cluster, old, manager);
        step.beginFault();
        step.require(await failOver(step, manager), step.hasCompany);
      });
      await step.claim('the database has left its host', async () =>
        assert.notEqual((await cluster.hostOf('shop_db')).name, old.name),
      );
    },
    prepares: true,
  },
  /** The host stays up, so Skein must first notice that its disk has failed. */
  'failover-failed-disk': {
    changes: ['database', 'nodes'],
    weight: 0,
    faults: [],
    async run({ step, cluster }) {
      const old = step.before.database;
      await cluster.awaitStandbyCopy();
      await step.inject(FAULTS['fail-disk'], old, () =>
        until('the failover is accepted', WAIT_MS, async () => {
          await sleep(10_000);
          step.require(await failOver(step, cluster.others(old)[0]), false);
          return true;
        }),
      );
      await step.claim('the database has left its host', async () =>
        assert.notEqual((await cluster.hostOf('shop_db')).name, old.name),
      );
    },
  },
  backup: {
    changes: ['database'],
    leaves: ['backup-failed'],
    async run(scene) {
      const { id } = await backUp(scene);
      scene.step.afterwards(async () => {
        assert.match(
          await scene.step.command(scene.peer, 'backup', 'ls', '--format=json', VOLUME),
          new RegExp(id),
        );
      });
    },
  },
  restore: {
    changes: ['database'],
    leaves: ['backup-failed', 'move-failed'],
    async run(scene) {
      const { step, cluster, host, peer } = scene;
      const { id, time } = await backUp(scene);
      const later = await until('an order follows the backup', WAIT_MS, () =>
        cluster.clients.order(host, 'port'),
      );
      step.beginFault();
      const result = await step.attempt(peer, [
        'backup',
        'restore',
        '--yes',
        `--id=${id}`,
        `--to=${host.name}`,
        VOLUME,
      ]);
      step.statesLoss(Date.parse(time), result);
      step.require(result);
      await step.claim(`the database runs on ${host.name} with the backup's data`, async () => {
        assert.equal((await cluster.hostOf('shop_db')).name, host.name);
        assert.ok(!(await cluster.clients.audit()).items.includes(later), 'it has a later order');
      });
    },
    prepares: true,
  },
  demote: {
    needsThreeManagers: true,
    changes: ['nodes', 'configs'],
    async run({ step, cluster, host, peer }) {
      await step.insist(peer, ['node', 'demote', host.name]);
      if (!step.hasCompany)
        await step.expect('two managers are left', () =>
          assertManagers(cluster, cluster.others(host)),
        );
      await step.insist(peer, ['node', 'promote', host.name]);
      await step.claim('there are three managers', () => assertManagers(cluster, cluster.hosts));
    },
  },
  'replace-node': {
    needsThreeManagers: true,
    changes: ['nodes', 'database', 'configs'],
    faults: ['kill-skein', 'kill-docker', 'isolate', 'split-others', 'drop-udp', 'slow-link'],
    leaves: ['move-failed'],
    async run(scene) {
      const { step, cluster, host, peer } = scene;
      await drain(scene);
      step.beginFault();
      await step.insist(peer, ['node', 'demote', host.name]);
      step.disturb([host], { isPlanned: true });
      await host.skein.stop();
      await step.insist(peer, ['node', 'rm', '--force', host.name], /not found/);
      // The host is set up again, apart from Docker's data.
      await step.faultEnded;
      await host.shell('rm -r /var/lib/skein/state; sync -f /var/lib/skein');
      await host.cutPower();
      await host.powerOn();
      await host.shell('docker container prune -f; docker network prune -f');
      await cluster.join(host, peer);
      await step.claim('there are three managers', () => assertManagers(cluster, cluster.hosts));
    },
    prepares: true,
  },
  'rotate-ca': {
    changes: ['nodes'],
    async run({ step, cluster, host }) {
      const old = await certificate(host, 'root-ca');
      await step.insist(host, ['cluster', 'ca', '--rotate', '--quiet']);
      await step.claim('no node has a certificate of the old root CA', async () => {
        for (const each of cluster.hosts)
          assert.ok(
            !(await certificate(each, 'node')).verify(old.publicKey),
            `${each.name} has one`,
          );
      });
    },
  },
  'restart-node': {
    changes: ['nodes'],
    run: ({ step, host }) => step.inject(FAULTS['stop-skein'], host, () => Promise.resolve()),
  },
  /** A run with this operation starts on the last release. */
  upgrade: {
    changes: ['nodes'],
    weight: 0,
    faults: ['kill-skein', 'slow-link'],
    async run({ step, cluster, host }) {
      step.afterwards(() => cluster.createPools());
      for (const each of [host, ...cluster.others(host)]) {
        step.disturb([each], { isPlanned: true });
        each.binary = cluster.options.binary;
        await each.skein.restart();
        await cluster.follows(each);
        if (!(await cluster.converges(`after the upgrade of ${each.name}`))) return;
      }
      if (!step.hasCompany)
        await step.expect('no container has restarted', async () => {
          assert.deepEqual(
            new Set((await cluster.containers()).map(({ id }) => id)),
            new Set(step.before.containers.map(({ id }) => id)),
          );
        });
    },
  },
  'clock-failover': CLOCK_FAILOVER,
  'return-old-server': RETURN_OLD_SERVER,
  'two-volumes': TWO_VOLUMES,
  'fail-once': FAIL_ONCE,
  ...WRITER_OPERATIONS,
  ...FAILOVER_OPERATIONS,
  ...HAZARDS,
  ...FIREWALL_OPERATIONS,
  ...DISK_COPIES,
  ...SNAPSHOTS,
  ...TRAFFIC_OPERATIONS,
  ...APP_DEPLOYS,
  ...APP_RESTORES,
} as const satisfies Record<string, Operation>;
