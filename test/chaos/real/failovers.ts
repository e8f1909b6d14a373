/** The operations that test automatic failover. Each turns it on, and it stays on for the rest of the run. */
import assert from 'node:assert/strict';
import { Resolver } from 'node:dns/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { isFailoverReady } from '../../../src/shared/model/data/volume-failover.ts';
import { NodeStatusState } from '../../../src/shared/wire/gen/types.ts';
import type { Finished } from '../../support/run.ts';
import { until } from '../../support/until.ts';
import { PUBLIC_SITE, ZONE } from './clients.ts';
import type { Cluster } from './cluster.ts';
import { type Fault, FAULTS, LASTING_FAULTS } from './faults.ts';
import type { Host } from './lab/host.ts';
import { FAILOVER_AFTER_MS, seconds, VOLUME } from './observations.ts';
import { openSession, type Session } from './session.ts';
import type { Operation, Scene, StepRun } from './step.ts';

const WAIT_MS = 180_000;
/** As for other requests. A copy pauses the database for a moment. */
const GAP_MAX_MS = 12_000;

function eventually<T>(what: string, ask: () => Promise<T | undefined | false>): Promise<T> {
  return until(what, WAIT_MS, () => sleep(250).then(ask));
}

export async function awaitDown(cluster: Cluster, host: Host, manager: Host): Promise<void> {
  await until(`${host.name} is down`, WAIT_MS, async () => {
    await sleep(1000);
    return (await cluster.node(host, manager))?.status.state === NodeStatusState.DOWN;
  });
}

export async function failOver(step: StepRun, manager: Host): Promise<Finished> {
  const result = await step.attempt(manager, ['volume', 'failover', '--yes', VOLUME]);
  const time = /after (\S+Z) /.exec(result.stderr)?.[1];
  if (time !== undefined) step.statesLoss(Date.parse(time), result);
  return result;
}

async function protect({ step, cluster, host }: Scene): Promise<void> {
  const after = `--failover-after=${FAILOVER_AFTER_MS / 1000}s`;
  if (!cluster.isLeased)
    await step.command(host, 'volume', 'update', '--failover=auto', after, VOLUME);
  cluster.isLeased = true;
  await eventually('the volume is ready to fail over', async () => {
    const record = await cluster.volume();
    assert.ok(isFailoverReady(record), record.failoverObstacle?.error ?? 'it has no lease');
    return true;
  });
}

/** The session stays open until the step has converged, and so while an old host returns. */
async function prepare(scene: Scene): Promise<Session> {
  const { step, cluster } = scene;
  await protect(scene);
  const session = await openSession(cluster, step.before.database);
  step.afterwards(session.close);
  return session;
}

/** The fault hits the database's host once it is ready to fail over. The fault and an outage of the registry last until another database takes orders. */
const failoverBy = (fault: Fault, faults: Operation['faults'] = []): Operation => ({
  changes: [],
  weight: 0,
  faults,
  prepares: true,
  async run(scene) {
    const { step, cluster } = scene;
    const { clients, seen } = cluster;
    const old = step.before.database;
    const session = await prepare(scene);
    const role = (await cluster.leader()) === old ? 'the leader' : 'a follower';
    const startMs = Date.now();
    const since = (atMs: number): string => `${seconds(atMs - startMs)} s`;
    const awaitOrders = async (): Promise<void> => {
      const hitMs = Date.now();
      const first = await eventually('a new database takes orders', async () =>
        seen.orders.find(({ database }) => database > session.last().database),
      );
      step.measure(
        `${old.name} was ${role}; last write of the old session at ${since(session.last().endMs)}, ` +
          `new database started at ${since(first.database * 1000)}, first order at ${since(first.endMs)}`,
      );
      assert.ok(
        fault.reboots ?? fault.breaksDisk ?? session.last().startMs > hitMs,
        'the fault itself ended the session',
      );
      if (clients.resolver === undefined) return;
      await eventually('an order by name succeeds', () => clients.orderByName());
      step.measure(`first order by name at ${since(Date.now())}`);
    };
    const awaitRecords = async (): Promise<void> => {
      const { resolver } = clients;
      if (resolver === undefined || fault.reboots !== true) return;
      await eventually(
        'the name leads only to the other hosts',
        async () => !(await resolver.resolve4(PUBLIC_SITE)).includes(old.address),
      );
      step.measure(`address record removed at ${since(Date.now())}`);
    };
    cluster.isRegistryDown = true;
    await step.inject(fault, old, async () => {
      step.beginFault();
      await step.expect('orders resume, because the volume was ready to fail over', () =>
        Promise.all([awaitOrders(), awaitRecords()]),
      );
      cluster.isRegistryDown = false;
    });
    await step.claim('the database has left its host', async () =>
      assert.notEqual((await cluster.hostOf('shop_db')).name, old.name),
    );
  },
});

/** The session writes without a gap for that long. Returns a line for the report. */
async function keepsWriting(session: Session, forMs: number): Promise<string> {
  const from = session.orders.length - 1;
  await sleep(forMs);
  const times = [...session.orders.slice(from).map(({ endMs }) => endMs), Date.now()];
  const gapMs = Math.max(...times.map((atMs, index) => atMs - (times[index - 1] ?? atMs)));
  assert.ok(gapMs < GAP_MAX_MS, `it has not answered for ${seconds(gapMs)} s`);
  return `${times.length - 2} writes, at most ${seconds(gapMs)} s apart`;
}

/** The leader loses only the daemon of the database's host. Without a failover no loss is stated, so the check of the data allows none. */
const noFailoverBy = (fault: Fault, { endsWriter = false } = {}): Operation => ({
  changes: [],
  weight: 0,
  faults: [],
  // The node is down for over a minute, and stays so until somebody acts.
  alerts: ['node-down', 'outage'],
  prepares: true,
  async run(scene) {
    const { step, cluster } = scene;
    const home = step.before.database;
    const session = await prepare(scene);
    const { epoch } = await cluster.volume();
    await step.inject(fault, home, async () => {
      step.beginFault();
      await step.expect('the database keeps serving, and its standby is a problem', async () => {
        step.measure(await keepsWriting(session, 2.5 * FAILOVER_AFTER_MS));
        const { stdout } = await step.attempt(cluster.others(home)[0], ['problems', '--all']);
        assert.match(stdout, /standby-stale/);
      });
    });
    if (endsWriter) return;
    await step.claim('the volume has not failed over', async () =>
      assert.equal((await cluster.volume()).epoch, epoch),
    );
  },
});

export const FAILOVERS = {
  'auto-power-cut': failoverBy(FAULTS['power-cut'], ['kill-skein']),
  'auto-isolate': failoverBy(FAULTS.isolate, ['kill-skein']),
  'auto-cut-managers': {
    ...noFailoverBy(LASTING_FAULTS.cutManagers),
    // The database keeps taking orders, so visitors may notice little.
    alerts: ['node-down', 'outage', 'quorum'],
  },
  'auto-kill': noFailoverBy(LASTING_FAULTS.kill),
  'auto-freeze': noFailoverBy(LASTING_FAULTS.freeze),
  // It ends with a restart of Docker before Skein is back. If that is slow, a failover is right.
  'auto-flush': noFailoverBy(LASTING_FAULTS.killAndFlush, { endsWriter: true }),
} as const satisfies Record<string, Operation>;

export const DISK_FAILOVERS = {
  'auto-stall-disk': failoverBy(FAULTS['stall-disk']),
  'auto-fail-disk': failoverBy(FAULTS['fail-disk']),
} as const satisfies Record<string, Operation>;

export const FAILOVER_OPERATIONS = {
  ...FAILOVERS,
  ...DISK_FAILOVERS,
  protect: { changes: [], weight: 0, run: protect },
  /** Gives the shop a name on a real DNS server, and the host the database. */
  'publish-name': {
    changes: ['web', 'database'],
    weight: 0,
    async run({ step, cluster, host }) {
      const { server, keyName, keyFile } = await cluster.startDnsServer();
      for (const { name, address } of cluster.hosts)
        await step.command(host, 'node', 'update', `--public-addr=${address}`, name);
      const flags = [
        `--zone=${ZONE}`,
        `--server=${server}`,
        `--key-name=${keyName}`,
        `--key-file=${keyFile}`,
      ];
      await step.command(host, 'dns', 'provider', 'create', 'rfc2136', ...flags);
      const route = `--route-add=${PUBLIC_SITE}:8000,dns=managed,tls=local`;
      await step.command(host, 'service', 'update', route, 'shop_web');
      if (host !== step.before.database)
        await step.command(host, 'volume', 'move', VOLUME, host.name);
      const resolver = new Resolver();
      resolver.setServers([server]);
      await eventually(
        'the name leads to every host',
        async () => (await resolver.resolve4(PUBLIC_SITE)).length === cluster.hosts.length,
      );
      cluster.clients.resolver = resolver;
      await eventually('an order by name succeeds', () => cluster.clients.orderByName());
    },
  },
  /** Without a failover no loss is stated, so the check of the data allows none. */
  'short-reboot': {
    changes: [],
    weight: 0,
    async run(scene) {
      const { step, cluster } = scene;
      const session = await prepare(scene);
      const { epoch } = await cluster.volume();
      const startMs = Date.now();
      await step.inject(FAULTS['power-cut'], step.before.database, () => sleep(5000));
      await step.claim('the volume has not failed over', async () => {
        assert.equal((await cluster.volume()).epoch, epoch);
        const first = cluster.seen.orders.find(
          ({ database }) => database > session.last().database,
        );
        step.measure(
          `first order at ${seconds((first ?? assert.fail('no order')).endMs - startMs)} s`,
        );
      });
    },
  },
  /** A copy is due meanwhile, and nothing that visitors need is on that host. */
  'reboot-standby': {
    changes: [],
    weight: 0,
    async run({ step, cluster }) {
      const standby = await eventually(
        'the volume has a standby',
        async () => (await cluster.volume()).standbys[0]?.place?.hostname,
      );
      await step.inject(FAULTS['power-cut'], cluster.host(standby), () => sleep(50_000));
    },
  },
  /** The standby becomes a worker, and the manager on the third host loses its power. */
  'lose-quorum': {
    changes: ['nodes'],
    weight: 0,
    async run(scene) {
      const { step, cluster } = scene;
      const home = step.before.database;
      const session = await prepare(scene);
      const standby = cluster.host((await cluster.volume()).standbys[0]?.place?.hostname);
      const third = cluster.host(cluster.others(home).find((each) => each !== standby)?.name);
      await step.command(home, 'node', 'demote', standby.name);
      const keepsServing = async (): Promise<void> => {
        step.measure(`without a quorum, ${await keepsWriting(session, 3 * FAILOVER_AFTER_MS)}`);
        assert.equal((await cluster.raftStatus(home)).leader, 0n, 'there is a leader');
        const { SandboxKey } = (await home.inspect('shop_db')).NetworkSettings;
        assert.match(
          await home.shell(`nsenter --net=${SandboxKey} nft list table inet skein_fence`),
          /expires/,
        );
        await cluster.clients.order(standby, 'route');
      };
      await step.inject(FAULTS['power-cut'], third, () =>
        step.expect('the database keeps serving, under a lease', keepsServing),
      );
      await cluster.follows(third);
      await step.command(home, 'node', 'promote', standby.name);
    },
  },
} as const satisfies Record<string, Operation>;
