/** Automatic failover with the real leader, and a real `LeaseKeeper` on each simulated node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventsOf } from '../../../src/main/status/events/history/changes.ts';
import { silentLog } from '../../../src/main/log.ts';
import { VolumeProblems } from '../../../src/main/status/problems/data/volumes.ts';
import { Gaps } from '../../../src/main/workloads/volumes/backups/gaps.ts';
import type { View } from '../../../src/main/cluster/store/view.ts';
import { listVolumes } from '../../../src/main/workloads/volumes/listing.ts';
import { LeaseKeeper } from '../../../src/main/workloads/volumes/leases/lease-keeper.ts';
import { refuseAutomaticFailover } from '../../../src/main/workloads/volumes/leases/refusals.ts';
import {
  beginRestore,
  cancelOperation,
  drainWithVolumes,
} from '../../../src/main/workloads/volumes/moves/begin.ts';
import { hurryCopies } from '../../../src/main/workloads/volumes/moves/last-copies.ts';
import { settingsOf, updatePolicy } from '../../../src/main/workloads/volumes/stored.ts';
import { confirmPlace, markUnconfirmed } from '../../../src/main/workloads/volumes/unconfirmed.ts';
import { NODE_MESSAGE } from '../../../src/shared/model/nodes/node-status.ts';
import { isFailoverReady } from '../../../src/shared/model/data/volume-failover.ts';
import { mountsOf } from '../../../src/shared/model/tasks/docker-socket.ts';
import { containerOf } from '../../../src/shared/spec/edit.ts';
import { Network } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability, ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import { NodeRole, NodeStatusState } from '../../../src/shared/wire/gen/types.ts';
import { NodeLeases } from '../../../src/shared/wire/gen/volume_leases.ts';
import { VolumeSettings, VolumeSnapshot } from '../../../src/shared/wire/gen/volume_records.ts';
import { NamedVolume } from '../../../src/shared/wire/gen/volumes.ts';
import { RUNS_LONG } from '../../support/long.ts';
import { needing } from '../stop-order.ts';
import { believeMounts } from '../../../src/main/workloads/volumes/node-data/reports.ts';
import { anonymousRecords } from '../../../src/main/workloads/volumes/node-data/anonymous-records.ts';
import { ReportMountsRequest } from '../../../src/shared/wire/gen/mounts.ts';
import { type Options, specOf } from './cluster.ts';
import type { JobRunner } from './job-runner.ts';
import { MovingCluster } from './moving-cluster.ts';
import { hostDate, hostTimeText } from '../../../src/shared/model/host-time.ts';
import { timestampOf } from '../../../src/shared/model/time.ts';

const AFTER_S = 60;

class Lab {
  readonly cluster: MovingCluster;
  readonly keepers = new Map<string, LeaseKeeper>();
  /** Nodes that reach no standby. */
  readonly isolated = new Set<string>();
  fenceProblem: string | undefined;

  constructor(cluster: MovingCluster) {
    this.cluster = cluster;
    for (const runner of cluster.runners.values()) this.#addKeeper(runner);
    cluster.onStart = (engine, { task }) => {
      if (mountsOf(task.spec).length === 0) return;
      const rivals = [...cluster.runners.values()].filter(
        (each) => each.engine !== engine && this.serves(each),
      );
      assert.equal(rivals.length, 0, 'a task starts beside a writer that is not fenced');
    };
  }

  #addKeeper(runner: JobRunner): void {
    const { stage, world } = this.cluster;
    const { engine } = runner;
    const keeper = new LeaseKeeper({
      stored: NodeLeases.create(),
      save: async () => undefined,
      fence: async () =>
        new Map(this.fenceProblem ? [['data', { problem: this.fenceProblem, isOpen: true }]] : []),
      askLeader: (request) =>
        engine.isCutOff
          ? Promise.reject(new Error('cut off'))
          : stage.leader().leases.sync(engine.id, request),
      askStandby: async ({ nodeId }, request) =>
        !this.isolated.has(engine.id) &&
        this.keepers.get(nodeId)?.grant(engine.id, request) === true,
      hasDiskFailed: () => engine.hasDiskFailed,
      turns: world.time.turns,
      log: silentLog,
    });
    this.keepers.set(engine.id, keeper);
    runner.onLeases = () => keeper.wake();
    runner.abilities = { ...runner.abilities, keepsLeases: true };
    runner.revive();
  }

  fencesOn({ engine }: JobRunner) {
    return this.keepers.get(engine.id)?.fences ?? [];
  }

  serves(runner: JobRunner): boolean {
    const nowMs = this.cluster.world.time.nowMs();
    return (
      runner.isWriting('data') && this.fencesOn(runner).every(({ untilMs = 0 }) => untilMs > nowMs)
    );
  }

  set({
    name = 'data',
    after = AFTER_S,
    maxLoss = 900,
    count = 1,
    every = 20,
  } = {}): Promise<void> {
    const failover = { after: { seconds: after }, maxLoss: { seconds: maxLoss } };
    const settings = VolumeSettings.create({
      copies: { count, every: { seconds: every }, failover },
    });
    return this.cluster.write((tx) => updatePolicy(tx, name, { settings }, this.cluster.env.newId));
  }

  ready(): Promise<void> {
    return this.cluster.until('failover is ready', () => isFailoverReady(this.cluster.record()));
  }

  kill(runner = this.cluster.home()): void {
    runner.kill(true);
    this.isolated.add(runner.engine.id);
  }

  revive(runner: JobRunner): void {
    runner.revive();
    this.isolated.delete(runner.engine.id);
  }

  failedOver(): Promise<void> {
    const { cluster } = this;
    return cluster.until(
      'it has failed over',
      () => cluster.record().failedOver !== undefined && this.serves(cluster.home()),
    );
  }

  problems(): string {
    const { stage, world } = this.cluster;
    const { found } = new VolumeProblems({
      store: stage.store,
      nowMs: stage.nowMs,
      turns: world.time.turns,
    }).read();
    return found
      .flatMap(({ code, reason }) =>
        /^fail|unreadable|stale/.test(code) ? `${code}: ${reason}` : [],
      )
      .join('\n');
  }

  /** What a deploy or `volume update` prints. */
  warnings(): string {
    const record = this.cluster.record();
    const volume = NamedVolume.create({ id: record.id, name: record.name, record });
    return this.cluster.stage.store.view((view) =>
      new Gaps(view).warnings({ ...volume, settings: settingsOf(view, record) }, 0).join(),
    );
  }

  async waits(problem: RegExp): Promise<void> {
    await this.cluster.pass(4 * AFTER_S);
    assert.match(this.problems(), problem);
    assert.equal(this.cluster.record().failedOver, undefined);
  }
}

const isShownReady = (view: View): boolean =>
  listVolumes(view, () => undefined).some(({ record }) => record && isFailoverReady(record));

async function open(options?: Options) {
  const cluster = await MovingCluster.withDb(options, 1n, 4);
  await cluster.write((tx) => {
    for (const node of Array.from(tx.nodes.all()))
      tx.nodes.update({ ...node, role: NodeRole.MANAGER });
  });
  return { cluster, lab: new Lab(cluster), home: cluster.home() };
}

async function armed(settings?: Parameters<Lab['set']>[0]) {
  const opened = await open();
  await opened.lab.set(settings);
  await opened.lab.ready();
  return opened;
}

test('[LEASE4] [LEASE9] a dead node is replaced after the delay, with an event and a problem that state the copy', async () => {
  const { cluster, lab, home } = await armed();
  const events: unknown[] = [];
  cluster.stage.store.watch((commit) => {
    const all = eventsOf(commit, { nowMs: cluster.stage.nowMs, nameOf: String });
    events.push(
      ...all
        .filter(({ kind }) => kind === 'volume')
        .map(({ action, attributes }) => [action, attributes['copy']]),
    );
  });
  const copy = hostTimeText(cluster.record().standbys[0]?.capturedAt);
  lab.kill();
  await cluster.pass(AFTER_S - 10);
  assert.match(cluster.errorOf(), /fails over to its copy once the node has been silent for 1m/);
  assert.doesNotMatch(cluster.errorOf(), /when the node is back|only a cache/);
  await cluster.pass(30);
  assert.ok(cluster.home() !== home && lab.serves(cluster.home()));
  assert.deepEqual(events, [['failover', copy]]);
  assert.match(lab.problems(), new RegExp(`^failed-over: .* with the copy of ${copy}`));
  await lab.ready();
  await cluster.write((tx) => confirmPlace(tx, cluster.record().id));
  assert.equal(lab.problems(), '');
});

test('[LEASE3] [LEASE6] a node that reaches only its standby is fenced first, and stays so when it returns', async () => {
  const { cluster, lab, home } = await armed();
  Object.assign(home.engine, { isCutOff: true, stopMs: 30_000 });
  await cluster.pass(1.5 * AFTER_S);
  assert.ok(lab.serves(home));
  await lab.failedOver();
  lab.revive(home);
  await cluster.pass(15);
  await assert.rejects(
    async () => lab.keepers.get(home.engine.id)?.lift('data'),
    /another node has taken it over/,
  );
  await cluster.until('its fence is removed', () => {
    assert.ok(!lab.serves(home));
    return lab.fencesOn(home).length === 0;
  });
  assert.deepEqual(
    cluster.record().setAside.map(({ pending }) => pending),
    [false],
  );
});

test('[LEASE6] a failover is called off when the node returns, the setting is removed, or a user cancels', async () => {
  for (const cause of ['returns', 'manual', 'cancel']) {
    const { cluster, lab, home } = await armed();
    for (const runner of cluster.others()) runner.jobTicks = 60;
    home.engine.isCutOff = true;
    await cluster.until('it begins', () => cluster.record().operation !== undefined);
    assert.ok(!lab.serves(home));
    if (cause === 'returns') lab.revive(home);
    else if (cause === 'manual') await cluster.setCopies(1);
    else await cluster.write((tx) => cancelOperation(tx, cluster.env, cluster.record().id));
    await lab.waits(cause === 'cancel' ? /failover-blocked: .* was canceled/ : /^$/);
    lab.revive(home);
    await cluster.until('it serves again', () => lab.serves(home));
  }
});

test('[LEASE7] with a copy older than max_loss the volume waits, and its cut-off node keeps serving', async () => {
  const { lab, home } = await armed({ maxLoss: 30 });
  home.engine.isCutOff = true;
  await lab.waits(/failover-blocked: .* more than max_loss \(30s\)/);
  assert.ok(lab.serves(home));
});

test('[LEASE7] max_loss counts up to the silence, not up to the failover', async () => {
  const { lab } = await armed({ maxLoss: 30 });
  lab.kill();
  await lab.failedOver();
});

for (const days of [30, -365]) {
  test(`[VMOV99] [LEASE7] after the leader's clock was off by ${days} days, copies keep their rate and a failover works`, async () => {
    const { lab } = await armed({ maxLoss: 30 });
    const { cluster } = lab;
    for (const errorMs of [days * 86_400_000, 0]) {
      cluster.stage.setClock(errorMs);
      await cluster.pass(90);
    }
    const times = new Set<number>();
    for (let second = 0; second < 200; second += 1) {
      await cluster.pass(1);
      times.add(hostDate(cluster.record().standbys[0]?.capturedAt).getTime());
    }
    assert.ok(times.size >= 9 && times.size <= 11, `${times.size} copies`);
    await lab.ready();
    lab.kill();
    await lab.failedOver();
  });
}

test('[LEASE7] the volume waits while most nodes are held, after a drain that left it, and without a task', async () => {
  const held = await armed();
  const standby = held.cluster.record().lease?.standbys[0]?.nodeId;
  for (const [id, runner] of held.cluster.runners) if (id !== standby) held.lab.kill(runner);
  await held.lab.waits(/most nodes became unreachable/);

  const drained = await armed();
  await drained.cluster.write((tx) => drainWithVolumes(tx, drained.home.engine.id, true));
  drained.lab.kill();
  await drained.lab.waits(/the drain of node \S+ leaves its volumes there/);

  const unused = await armed();
  await unused.cluster.deploy('db', { replicas: 0 });
  unused.lab.kill();
  await unused.lab.waits(/no task needs the volume/);
  await unused.cluster.write((tx) => tx.services.remove(tx.services.byName('db')?.id ?? ''));
  await unused.lab.waits(/^$/);
});

test('[LEASE5] a node that cannot fence, or keeps no leases, is never replaced', async () => {
  const broken = await armed();
  broken.lab.fenceProblem = 'nft is missing';
  await broken.lab.waits(/failover-unready: .* cannot set its fence: nft is missing/);
  broken.lab.kill();
  await broken.lab.waits(/failover-blocked: .* had not confirmed a fence/);

  const { lab, home } = await open();
  home.abilities = { ...home.abilities, keepsLeases: false };
  await lab.set();
  await lab.waits(/failover-unready: .* cannot take part in automatic failover/);
  lab.kill();
  await lab.waits(/failover-blocked: .* had not confirmed a fence/);
});

test('[LEASE5] a shorter delay does not apply to a node that has not heard of it', async () => {
  const { cluster, lab } = await armed({ after: 400 });
  lab.kill();
  await cluster.pass(60);
  await lab.set({ after: 30 });
  await lab.waits(/^$/);
  await lab.failedOver();
});

test('[LEASE7] the volumes of a task fail over together or not at all', async () => {
  const { cluster, lab } = await open({ also: 'logs' });
  await lab.set();
  assert.match(
    lab.warnings(),
    /cannot fail over automatically: volume logs.* --failover-after 1m\w* logs/,
  );
  await lab.waits(/failover-unready: .* volume logs, which the same tasks use, would stay behind/);
  await lab.set({ name: 'logs', after: 120 });
  assert.equal(lab.warnings(), '');
  await lab.ready();
  await cluster.pass(5);
  lab.kill();
  await lab.failedOver();
  assert.deepEqual(cluster.record('logs').failedOver, cluster.record().failedOver);
});

test('[LEASE5] the lease follows a move, needs a new copy after a restore, and ends with the setting', async () => {
  const { cluster, lab, home } = await armed({ every: 600 });
  await cluster.move();
  await cluster.settle();
  await lab.ready();
  await cluster.pass(20);
  assert.deepEqual([lab.fencesOn(home).length, lab.fencesOn(cluster.home()).length], [0, 1]);

  const restore = {
    recordId: cluster.record().id,
    snapshot: VolumeSnapshot.create({ id: 'old' }),
    dataAt: undefined,
    nodeId: '',
  };
  await cluster.write((tx) => void beginRestore(tx, cluster.env, restore));
  await cluster.until('it is restored', () => cluster.record().operation === undefined);
  assert.equal(cluster.record().lease, undefined);
  await lab.ready();
  await cluster.settle();

  const [task] = cluster.wanted('db');
  await cluster.setCopies(1);
  await cluster.pass(5);
  assert.deepEqual([lab.fencesOn(cluster.home()), cluster.wanted('db')[0]?.id], [[], task?.id]);
});

test('[LEASE7] in a restored cluster the standby keeps renewing, and nothing fails over', async () => {
  const { cluster, lab, home } = await armed();
  await cluster.write((tx) => markUnconfirmed(tx, cluster.env, cluster.record().id));
  await lab.waits(/the cluster was restored/);
  assert.deepEqual([lab.serves(home), lab.fencesOn(home).length], [true, 1]);
  lab.kill();
  await lab.waits(/failover-blocked: .* the cluster was restored/);
});

test('[LEASE8] a writer that could escape its fence is refused, whichever comes first', async () => {
  const { cluster } = await armed();
  const spec = { annotations: { name: 'host' }, driverConfig: { name: 'host' } };
  await cluster.write((tx) => tx.networks.create(Network.create({ id: 'h', spec })));
  const create = (
    options: Options,
    capabilityAdd: string[],
    networks: { target: string }[] = [],
  ) => {
    const base = specOf(options.volume ?? 'vpn', options);
    const runtime = { case: 'container', value: { ...containerOf(base), capabilityAdd } } as const;
    const request = { spec: ServiceSpec.create({ ...base, task: { runtime, networks } }) };
    return cluster.during(cluster.stage.leader().control.ask('operator', 'CreateService', request));
  };
  await assert.rejects(
    create({}, ['CAP_NET_ADMIN']),
    /vpn writes to volume data and has the capability NET_ADMIN/,
  );
  await assert.rejects(create({}, [], [{ target: 'h' }]), /uses the host's network/);
  await create({ readonly: true }, ['CAP_NET_ADMIN']);
  await create({ volume: 'other' }, ['ALL']);
  cluster.stage.store.view((view) => {
    refuseAutomaticFailover(view, 'data');
    assert.throws(() => refuseAutomaticFailover(view, 'other'), /cannot be fenced/);
  });
});

test('[LEASE6] a node that returns before the failover keeps its container', async () => {
  const { cluster, lab, home } = await armed();
  const { running } = home.engine;
  home.engine.isCutOff = true;
  await cluster.until('it is fenced', () => !lab.serves(home));
  assert.deepEqual(lab.keepers.get(home.engine.id)?.expired, ['data']);
  lab.revive(home);
  await lab.waits(/^$/);
  assert.ok(lab.serves(home));
  assert.equal(home.engine.running[0]?.task.id, running[0]?.task.id);
});

test('[LEASE12] a volume is not ready while no other node could take its tasks, or it was left on a drained node', async () => {
  const { cluster, lab, home } = await armed();
  const setOthers = (availability: NodeSpecAvailability) =>
    cluster.write((tx) => {
      for (const node of Array.from(tx.nodes.all()))
        if (node.id !== home.engine.id)
          tx.nodes.update({ ...node, spec: { ...node.spec, availability } });
    });
  await setOthers(NodeSpecAvailability.PAUSE);
  await lab.waits(/failover-unready: .* no node can take over: .* is paused/);
  await setOthers(NodeSpecAvailability.ACTIVE);
  await lab.ready();
  await cluster.write((tx) => drainWithVolumes(tx, home.engine.id, true));
  await lab.waits(/failover-unready: .* the drain of node \S+ leaves its volumes there/);
});

/** A cluster whose only standby has been drained for maintenance. */
async function withDrainedStandby() {
  const { cluster, lab } = await armed();
  const standbyIds = () => cluster.record().standbys.map(({ place }) => place?.nodeId);
  const standby = cluster.runner(standbyIds()[0]);
  await cluster.write((tx) => drainWithVolumes(tx, standby.engine.id, true));
  return { cluster, lab, standby, standbyIds };
}

test('[VMOV130] a standby that is drained for a reboot is not replaced, and the volume is unready while it is down', async () => {
  const { cluster, lab, standby, standbyIds } = await withDrainedStandby();
  const { id } = standby.engine;
  await lab.waits(/^$/);
  assert.ok(cluster.stage.store.view(isShownReady));
  standby.failure = () => 'Docker is restarting';
  await cluster.pass(90);
  lab.kill(standby);
  await lab.waits(/failover-unready: .* the nodes with its copies are down/);
  assert.match(cluster.record().copyFailure?.error ?? '', /is down/);
  assert.equal(cluster.stage.store.view(isShownReady), false);

  lab.revive(standby);
  await cluster.write((tx) => {
    const node = tx.nodes.get(id) ?? assert.fail();
    tx.nodes.update({ ...node, spec: { ...node.spec, availability: NodeSpecAvailability.ACTIVE } });
  });
  await cluster.pass(5);
  standby.failure = () => undefined;
  await lab.waits(/^$/);
  assert.deepEqual([standbyIds(), cluster.record().copyFailure], [[id], undefined]);
  assert.deepEqual(
    cluster.others().filter(({ directories }) => directories.size > 0),
    [standby],
  );
  assert.equal(cluster.record().standbys[0]?.staysDuringDrain, false);
});

test('[VMOV130] a drained standby is replaced if it stays away, or is drained again without --leave-volumes', async () => {
  const away = await withDrainedStandby();
  away.lab.kill(away.standby);
  await away.cluster.pass(25 * 60);
  assert.deepEqual(away.standbyIds(), [away.standby.engine.id]);
  const leaving = await withDrainedStandby();
  await leaving.cluster.write((tx) => drainWithVolumes(tx, leaving.standby.engine.id, false));
  for (const { cluster, lab, standby, standbyIds } of [away, leaving]) {
    await cluster.until('it is replaced', () => !standbyIds().includes(standby.engine.id));
    await lab.ready();
  }
});

test('[VMOV130] the copy on a drained standby fails over to a third node', async () => {
  const { cluster, lab, standby } = await withDrainedStandby();
  await cluster.pass(60);
  lab.kill();
  await lab.failedOver();
  assert.notEqual(cluster.home(), standby);
});

test('[VMOV50] [LEASE7] without a node that can start the task, the volume is not ready and keeps its writes', async () => {
  const { cluster, lab, home } = await open();
  for (const runner of cluster.others()) runner.pullError = () => 'no matching manifest';
  await lab.set();
  await lab.waits(/failover-unready: .* cannot run the task: no matching manifest/);
  cluster.stage.begin();
  for (let step = 0; step < 100; step += 1) {
    await cluster.pass(0.2);
    assert.equal(isFailoverReady(cluster.record()), false);
  }
  home.engine.isCutOff = true;
  await lab.waits(/failover-blocked: .* cannot run the task: no matching manifest/);
  assert.ok(lab.serves(home));
  cluster.runner(cluster.record().standbys[0]?.place?.nodeId).pullError = () => undefined;
  await lab.failedOver();
});

test('[VMOV51] a new image is never shown as ready before the standby has it, and its pull is no problem', async () => {
  const { cluster, lab } = await armed();
  const standby = cluster.runner(cluster.record().standbys[0]?.place?.nodeId);
  const { store } = cluster.stage;
  const shown = new Set<boolean>();
  store.watch(({ changes }) => {
    if (
      !standby.images.has('db:2') &&
      (shown.size > 0 || changes.some(({ kind }) => kind === 'service'))
    )
      shown.add(store.view(isShownReady));
  });
  standby.pullTicks = 300;
  await cluster.deploy('db', { image: 'db:2' });
  await cluster.pass(120);
  assert.equal(lab.problems(), '');
  const ageMs =
    cluster.stage.nowMs() - hostDate(cluster.record().standbys[0]?.capturedAt).getTime();
  assert.ok(ageMs < 30_000, 'the pull delays the copies');
  await lab.ready();
  assert.deepEqual([[...shown], store.view(isShownReady)], [[false], true]);
});

test('[VMOV50] [VMOV21] if the standby loses the image after the home has died, a node that has it takes over', async () => {
  const { cluster, lab } = await armed();
  const standby = cluster.runner(cluster.record().standbys[0]?.place?.nodeId);
  lab.kill();
  standby.images.clear();
  standby.pullError = () => 'connection refused';
  await lab.failedOver();
  assert.ok(cluster.home() !== standby && cluster.home().images.has('db'));
});

test('[VMOV51] a volume whose only standby has failed its check is not shown as ready, although another node passes', async () => {
  const { cluster } = await armed();
  const standby = cluster.runner(cluster.record().standbys[0]?.place?.nodeId);
  standby.images.clear();
  standby.pullError = () => 'connection refused';
  await cluster.until(
    'another node has passed',
    () => cluster.record().startChecks.length > 1 && isFailoverReady(cluster.record()),
  );
  assert.equal(cluster.stage.store.view(isShownReady), false);
  await cluster.until('it has replaced the standby', () => cluster.stage.store.view(isShownReady));
});

test('[VMOV22] a damaged copy gives way to the one before it, and otherwise the volume waits', async () => {
  for (const isOlderSound of [true, false]) {
    const { cluster, lab } = await armed();
    await cluster.until('there are two copies', () => !!cluster.record().standbys[0]?.previous);
    lab.kill();
    const { place, directory, spareDirectory, previous } =
      cluster.record().standbys[0] ?? assert.fail();
    const standby = cluster.runner(place?.nodeId);
    standby.damage('data', directory);
    if (isOlderSound) {
      await lab.failedOver();
      assert.deepEqual(cluster.record().failedOver?.dataAt, previous?.capturedAt);
    } else {
      standby.damage('data', spareDirectory);
      await lab.waits(/failover-blocked: .* no standby has a current copy/);
      assert.match(cluster.record().copyFailure?.error ?? '', /^the copy of data .* is damaged/);
    }
    assert.ok(cluster.record().setAside.some((each) => each.directory === directory));
  }
});

test('[LEASE13] turning failover off does not fence a node that reaches only its standby', async () => {
  const { cluster, lab, home } = await armed();
  home.engine.isCutOff = true;
  await cluster.until('a takeover is stored', () => Boolean(cluster.record().lease?.takeoverId));
  await cluster.setCopies(1);
  await lab.waits(/^$/);
  assert.deepEqual([lab.serves(home), isFailoverReady(cluster.record())], [true, false]);
  lab.revive(home);
  await cluster.until('its fence is removed', () => lab.fencesOn(home).length === 0);
});

test('[LEASE5] turning failover on while the node is down gets a warning, and no advice for caches', async () => {
  const { cluster, lab } = await open();
  lab.kill();
  await cluster.pass(AFTER_S);
  assert.match(cluster.errorOf(), /may still be serving.*only a cache/);
  await lab.set();
  await lab.waits(/failover-blocked/);
  assert.match(cluster.errorOf(), /The task starts when the node is back$/);
  assert.match(lab.warnings(), /takes effect only when node .* is back/);
});

test('[LEASE4] [DATA3] replicas that share a volume by default are fenced and fail over together', async () => {
  const { cluster, lab, home } = await open({
    replicas: 3,
    serviceLabels: { 'com.skein.data': 'shared' },
  });
  await lab.set();
  await lab.ready();
  assert.equal(lab.warnings(), '');
  home.engine.isCutOff = true;
  lab.isolated.add(home.engine.id);
  await lab.failedOver();
  lab.revive(home);
  await cluster.pass(60);
  const { id } = cluster.home().engine;
  assert.notEqual(id, home.engine.id);
  assert.deepEqual(cluster.where(), [id, id, id]);
});

test('[LEASE15] a node whose disk has failed is replaced after the delay, although its container cannot stop', async () => {
  const { cluster, lab, home } = await armed();
  home.engine.hasDiskFailed = true;
  await cluster.pass(10);
  assert.match(
    lab.problems(),
    new RegExp(
      `^volume-unreadable: the disk of node ${home.engine.id} has failed: i/o error. If that lasts longer than 1m`,
    ),
  );
  await cluster.pass(AFTER_S + 10);
  assert.ok(cluster.home() !== home && lab.serves(cluster.home()));
  assert.deepEqual([home.isWriting('data'), lab.serves(home)], [true, false]);
  await lab.ready();
  assert.ok(cluster.record().standbys.every(({ place }) => place?.nodeId !== home.engine.id));
  home.engine.hasDiskFailed = false;
  await cluster.until('its data is set aside', () => {
    assert.ok(!lab.serves(home));
    return cluster.record().setAside[0]?.pending === false;
  });
});

test('[LEASE15] [LEASE6] whenever a failed disk returns, one writer serves', async () => {
  const outcomes = new Set<boolean>();
  for (const seconds of RUNS_LONG ? [10, 55, 60, 62, 64, 66, 68, 72] : [10, 62, 72]) {
    const { cluster, lab, home } = await armed();
    const [task] = cluster.wanted('db');
    home.engine.hasDiskFailed = true;
    await cluster.pass(seconds);
    home.engine.hasDiskFailed = false;
    const serving = () => [...cluster.runners.values()].filter((each) => lab.serves(each));
    for (let step = 0; step < 60; step += 1) {
      await cluster.pass(0.5);
      assert.ok(serving().length <= 1, `two writers after a failure of ${seconds} s`);
    }
    assert.deepEqual(serving(), [cluster.home()]);
    if (seconds === 10) assert.equal(cluster.wanted('db')[0]?.id, task?.id);
    outcomes.add(cluster.home() === home);
  }
  assert.equal(outcomes.size, 2);
});

test('[VMOV9] [LEASE15] a volume on a failed disk can be failed over by hand', async () => {
  const cluster = await MovingCluster.withDb();
  const { onStart } = cluster;
  const [lab, home] = [new Lab(cluster), cluster.home()];
  // It has no fence, so its data is checked instead.
  cluster.onStart = onStart;
  await cluster.setCopies(1);
  await cluster.pass(30);
  await assert.rejects(cluster.failOver(), /is up/);
  home.engine.hasDiskFailed = true;
  await lab.waits(/^volume-unreadable: .* has failed: i\/o error$/);
  await cluster.failOver();
  await cluster.until(
    'it runs elsewhere',
    () => cluster.home() !== home && lab.serves(cluster.home()),
  );
  assert.equal(lab.problems(), '');
});

test('[LEASE16] a node that is about to stop gets one more copy, or the reason why not', async () => {
  const { cluster, home } = await armed({ every: 600 });
  const lastCopy = async () => {
    await cluster.pass(5);
    const since = timestampOf(cluster.world.time.nowMs());
    for (let asked = 0; asked < 50; asked += 1) {
      let copies: ReturnType<typeof hurryCopies> = [];
      await cluster.write((tx) => void (copies = hurryCopies(tx, home.engine.id, since)));
      if (copies[0]?.isPending !== true) return copies[0];
      await cluster.pass(0.2);
    }
    return assert.fail('the copy stays pending');
  };
  const sent = () => home.seen.filter(({ work }) => work?.case === 'send').length;
  const before = sent();
  const done = await lastCopy();
  await cluster.pass(60);
  const copy = hostTimeText(cluster.record().standbys[0]?.capturedAt);
  assert.deepEqual([done?.isDone, sent()], [true, before + 1]);
  assert.match(
    done?.loss ?? '',
    new RegExp(`longer than 1m.* copy of ${copy} and loses all later`),
  );
  home.failure = () => 'no space left';
  assert.match((await lastCopy())?.error ?? '', /no space left/);
});

test('[LEASE16] a node whose host shuts down closes its fence at once, and keeps it closed', async () => {
  const { cluster, lab, home } = await armed();
  await cluster.during(lab.keepers.get(home.engine.id)?.giveUp() ?? assert.fail());
  assert.ok(!lab.serves(home));
  await cluster.pass(20);
  assert.ok(!lab.serves(home));
});

test('[LEASE17] a stop that lasts is a problem before the fence closes', async () => {
  const { cluster, lab, home } = await armed({ after: 30 });
  await announceRestart(lab, home);
  assert.equal(lab.problems(), '');
  await cluster.pass(16);
  assert.match(
    lab.problems(),
    /^failover-pending: Skein is stopped on .* longer than 30s, .* loses all later writes/,
  );
});

test('[LEASE17] a stop also warns of the fence if the volume cannot fail over', async () => {
  const { cluster, lab, home } = await armed({ after: 30 });
  for (const runner of cluster.others()) {
    runner.images.clear();
    runner.pullError = () => 'connection refused';
  }
  await cluster.pass(40);
  await announceRestart(lab, home);
  await cluster.pass(16);
  assert.match(
    lab.problems(),
    /failover-pending: .* fenced shortly before 30s .*connection refused/,
  );
});

/** The traffic processes confirm each container that runs. Returns the writers whose leases they have renewed. */
function answerWithoutDaemons({ cluster }: Lab, isApplied = true): readonly string[] {
  const renewed: string[] = [];
  cluster.stage.leader().leaseOffer = async ({ id }, { volume, target }) => {
    if (cluster.runners.get(id)?.isWriting(volume) !== true) return undefined;
    return async () => isApplied && renewed.push(`${volume}:${target}`) > 0;
  };
  return renewed;
}

const announceRestart = ({ cluster }: Lab, { engine }: JobRunner): Promise<void> =>
  cluster.write((tx) => {
    const node = tx.nodes.get(engine.id) ?? assert.fail();
    const restarting = { state: NodeStatusState.DISCONNECTED, message: NODE_MESSAGE.restarting };
    tx.nodes.update({ ...node, status: { ...node.status, ...restarting } });
  });

/** Only the daemon stops: it reaches nobody, and its containers keep running. */
function stopDaemon(lab: Lab, { engine }: JobRunner): void {
  engine.isCutOff = true;
  lab.isolated.add(engine.id);
}

test('[LEASE18] [LEASE20] a volume stays while its writer runs, with a problem that outlasts the leader', async () => {
  const { cluster, lab, home } = await armed();
  const renewed = answerWithoutDaemons(lab);
  const [task] = cluster.wanted('db');
  await cluster.pass(AFTER_S);
  assert.deepEqual(renewed, []);
  stopDaemon(lab, home);
  const stale = /^standby-stale: its standby is getting old: the last copy is from [^\n]*$/;
  await lab.waits(stale);
  assert.deepEqual(new Set(renewed), new Set(['data:/data']));
  cluster.stage.begin();
  for (let second = 0; second < 2 * AFTER_S; second += 1) {
    await cluster.pass(1);
    assert.match(lab.problems(), stale);
  }
  lab.revive(home);
  await lab.ready();
  assert.deepEqual([cluster.wanted('db')[0]?.id, lab.problems()], [task?.id, '']);
});

test('[LEASE20] a running writer keeps the other volumes of its group too', async () => {
  const { cluster, lab, home } = await open({ also: 'logs' });
  for (const name of ['data', 'logs']) await lab.set({ name });
  await lab.ready();
  await cluster.pass(5);
  cluster.stage.leader().leaseOffer = async (_, { volume }) =>
    volume === 'data' ? async () => true : undefined;
  stopDaemon(lab, home);
  await lab.waits(/^standby-stale: .*\nstandby-stale: .*$/);
});

test('[LEASE17] [LEASE20] a long stop of the daemon announces no failover while its writer runs', async () => {
  const { cluster, lab, home } = await armed({ after: 30 });
  answerWithoutDaemons(lab);
  await announceRestart(lab, home);
  cluster.stage.leader().leases.sync = () => Promise.reject(new Error('the daemon is stopped'));
  await cluster.pass(16);
  assert.match(lab.problems(), /^standby-stale: .*$/);
});

for (const maxLoss of [900, 120]) {
  test(`[LEASE7] [LEASE20] once a writer without its daemon has ended, the volume fails over unless its copy is older than ${maxLoss} s`, async () => {
    const { cluster, lab, home } = await armed({ maxLoss });
    answerWithoutDaemons(lab);
    stopDaemon(lab, home);
    await lab.waits(/^standby-stale/);
    for (const container of home.engine.running) home.engine.crash(container);
    await cluster.pass(AFTER_S - 10);
    assert.equal(cluster.record().lease?.takeoverId, '');
    await (maxLoss === 900 ? lab.failedOver() : lab.waits(/^failover-blocked: .*max_loss/));
  });
}

test('[LEASE4] [LEASE18] a node that cannot apply its renewals is replaced, after the last one that it was granted', async () => {
  const { cluster, lab, home } = await armed();
  answerWithoutDaemons(lab, false);
  stopDaemon(lab, home);
  await cluster.pass(1.5 * AFTER_S);
  assert.equal(cluster.record().failedOver, undefined);
  await lab.failedOver();
});

test('[LEASE15] [LEASE20] a writer on a failed disk does not keep its volume', async () => {
  const { lab, home } = await armed();
  answerWithoutDaemons(lab);
  home.engine.hasDiskFailed = true;
  await lab.failedOver();
});

for (const [isArmed, isShutDown] of [
  [true, true],
  [false, true],
  [true, false],
  [false, false],
]) {
  test(`[SVC133] [SVC134] [SVC135] a replacement waits for a database on a ${isShutDown ? 'stopped' : 'silent'} node only if its failover is due: ${isArmed}`, async () => {
    const { cluster, lab, home } = await (isArmed ? armed() : open());
    const constraints = [`node.id!=${home.engine.id}`];
    await cluster.deploy('web', {
      image: 'web',
      mounts: [],
      constraints,
      serviceLabels: needing('db'),
    });
    const webs = () =>
      cluster.engines.flatMap((engine) =>
        engine.running
          .filter(({ task }) => task.serviceAnnotations.name === 'web')
          .map((container) => ({ engine, container })),
      );
    await cluster.pass(20);
    lab.kill();
    await cluster.pass(25);
    if (isShutDown)
      await cluster.write((tx) => {
        const node = tx.nodes.get(home.engine.id) ?? assert.fail();
        tx.nodes.update({
          ...node,
          status: { ...node.status, message: NODE_MESSAGE.hostShutdown },
        });
      });
    const [{ engine, container } = assert.fail()] = webs();
    engine.crash(container);
    await cluster.pass(15);
    assert.equal(webs().length, isArmed ? 0 : 1);
    if (!isArmed) return;
    await cluster.until('web runs', () => webs().length === 1);
    assert.ok(cluster.home() !== home && lab.serves(cluster.home()));
  });
}

for (const runs of [true, false]) {
  test(`[SVC135] a replacement starts if the silent node confirms that the database runs: ${runs}`, async () => {
    const { cluster, lab, home } = await open();
    cluster.stage.leader().answers = { runsContainer: () => Promise.resolve(runs) };
    cluster.stage.begin();
    await cluster.pass(30);
    await lab.set();
    await lab.ready();
    const web = { image: 'web', mounts: [], serviceLabels: needing('db') };
    await cluster.deploy('web', { ...web, constraints: [`node.id==${home.engine.id}`] });
    await cluster.pass(20);
    await cluster.deploy('web', web);
    await cluster.pass(20);
    assert.deepEqual(cluster.runsOn('web'), [home.engine]);
    lab.kill();
    await cluster.pass(40);
    const isReplaced = () => cluster.runsOn('web').some((engine) => engine !== home.engine);
    assert.deepEqual([isReplaced(), cluster.record().failedOver], [runs, undefined]);
    await lab.failedOver();
    await cluster.until('web runs', isReplaced);
  });
}

const ANONYMOUS_VOLUME = 'a'.repeat(64);

/** `db` is ready to fail over, and then writes to the volume of its image. */
async function withAnonymousVolume() {
  const { cluster, lab, home } = await open({ serviceLabels: { 'com.skein.defaults': 'compose' } });
  await lab.set();
  await lab.ready();
  const write = () => {
    const { id: taskId, nodeId } = cluster.wanted('db')[0] ?? assert.fail();
    const writtenVolumes = [{ target: '/queue', volume: ANONYMOUS_VOLUME }];
    const report = ReportMountsRequest.create({ tasks: [{ taskId, writtenVolumes }] });
    home.engine.volumes.set(ANONYMOUS_VOLUME, 'order-17');
    return cluster.write((tx) => believeMounts(tx, nodeId, report, cluster.env));
  };
  /** What the next task of `db` has at that path. */
  const found: string[] = [];
  cluster.onStart = (engine, { task }) => {
    const mount = mountsOf(task.spec).find(({ target }) => target === '/queue');
    found.push(engine.volumes.get(mount?.source ?? '') ?? 'nothing');
  };
  const isListed = () =>
    cluster.stage.store.view((view) =>
      anonymousRecords.all(view).some(({ value }) => value.leftAt !== undefined),
    );
  return { cluster, lab, home, write, found, isListed };
}

for (const isManual of [false, true]) {
  test(`[ANON21] [ANON22] an anonymous volume is copied with the named one, and joins its ${isManual ? 'manual' : 'automatic'} failover`, async () => {
    const { cluster, lab, write, found, isListed } = await withAnonymousVolume();
    await write();
    await cluster.pass(60);
    assert.equal(lab.problems(), '');
    lab.kill();
    if (isManual) {
      await cluster.pass(30);
      await cluster.failOver();
    }
    await cluster.until('db starts again', () => found.length > 0);
    assert.deepEqual([found, isListed()], [['order-17'], false]);
  });
}

test('[ANON22] [ANON23] an anonymous volume that cannot be copied holds up no copy or failover, and is left behind', async () => {
  const { cluster, lab, home, write, found, isListed } = await withAnonymousVolume();
  await write();
  home.engine.volumes.delete(ANONYMOUS_VOLUME);
  await cluster.pass(1200);
  assert.notEqual(cluster.record(ANONYMOUS_VOLUME).copyFailure, undefined);
  assert.equal(lab.problems(), '');
  lab.kill();
  await lab.failedOver();
  assert.deepEqual([found, isListed()], [['nothing'], true]);
});
