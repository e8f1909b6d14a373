/**
 * Measures one volume through standby copies, a backup, a move and frequent copies, and then checks
 * its data after a power cut and a failover.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { millisOf } from '../../src/shared/model/time.ts';
import { hostDate } from '../../src/shared/model/host-time.ts';
import { newestCopyOf } from '../../src/shared/model/data/volume-moves.ts';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import { type Host, WAIT_MS } from '../../test/support/hosts.ts';
import { until } from '../../test/support/until.ts';
import type { Figure } from './figures.ts';
import type { Data, Side } from './plan.ts';
import { LONG_MS, type Run, Site, STACK } from './site.ts';
import { FREQUENT_SECONDS, SCENARIOS } from './targets.ts';
import { mibOf, type Workload, workloadOf } from './workloads.ts';

const VOLUME = `${STACK}_data`;
const POLL_MS = 500;
/** A copy is overdue if it is captured more than this many periods after the previous one. */
const OVERDUE_PERIODS = 1.5;

type Row = keyof typeof SCENARIOS;
type Measured = readonly [metric: string, unit: string, samples: readonly number[]];
type Copy = { readonly capturedMs: number; readonly completeMs: number };

class Life {
  readonly #run: Run;
  readonly #site: Site;
  readonly #workload: Workload;
  readonly #isPooled: boolean;
  #home: Host;
  #standby: Host;

  /**
   * Starts the volume on the manager if the run moves it, and otherwise on the worker. It must end
   * on the worker, whose power is cut.
   */
  constructor(run: Run, site: Site, workload: Workload, isPooled: boolean) {
    [this.#run, this.#site, this.#workload, this.#isPooled] = [run, site, workload, isPooled];
    const [manager, worker = assert.fail()] = [site.hosts.manager, ...site.hosts.workers];
    const moves = run.plan.rows.includes('move');
    [this.#home, this.#standby] = moves ? [manager, worker] : [worker, manager];
  }

  #path(): Promise<string> {
    return this.#site.pathOf(this.#home, VOLUME, this.#isPooled);
  }

  /** Deploys the stack. Its volumes get a backup target, which makes them start in the pool. */
  #deploy(everySeconds: number | undefined, more: readonly string[] = []): Promise<void> {
    const { service, mountPoint } = this.#workload;
    const copies = everySeconds && { copies: { count: 1, every: `${everySeconds}s` } };
    const settings = { 'x-skein': { max_pause: '5m', backup: { to: 'vault' }, ...copies } };
    const volumes = [`data:${mountPoint}`, ...more.map((name) => `${name}:/${name}`)];
    return this.#site.deploy({
      services: { app: { ...service, volumes, restart: 'always' } },
      volumes: Object.fromEntries(['data', ...more].map((name) => [name, settings])),
    });
  }

  async start(): Promise<void> {
    const { hosts } = this.#site;
    await hosts.skein('node', 'update', '--availability=pause', this.#standby.name);
    await this.#deploy(undefined);
    await hosts.skein('node', 'update', '--availability=active', this.#standby.name);
    await this.#workload.start(await this.#path());
    this.#run.note('the first copies');
    await this.#deploy(this.#run.plan.everySeconds);
    await this.#warmUp();
  }

  /** Resolves when a copy that was captured after `afterMs` is complete. @throws if a copy fails */
  async #nextCopy(afterMs: number): Promise<Copy> {
    for (const endMs = Date.now() + LONG_MS; Date.now() < endMs; await sleep(POLL_MS)) {
      const record = await this.#site.recordOf(VOLUME);
      const { copyFailure: failure } = record;
      if (failure !== undefined && millisOf(failure.at) > afterMs)
        assert.fail(`a copy has failed: ${failure.error}`);
      const capturedMs = hostDate(newestCopyOf(record)?.capturedAt).getTime();
      if (capturedMs > afterMs) return { capturedMs, completeMs: Date.now() };
    }
    return assert.fail('no copy was made');
  }

  /**
   * Waits for two copies, because a standby alternates between two directories, and each needs one
   * full copy first.
   */
  async #warmUp(): Promise<Copy> {
    return this.#nextCopy((await this.#nextCopy(Date.now())).capturedMs);
  }

  /** The differences of the counters from the end of one copy to the end of the next. */
  async #perCopy(counters: () => readonly number[]): Promise<(index: number) => number[]> {
    let last = await this.#nextCopy(Date.now());
    const readings = [counters()];
    while (readings.length <= this.#run.plan.rounds) {
      last = await this.#nextCopy(last.capturedMs);
      readings.push(counters());
    }
    return (index) =>
      readings.slice(1).map((now, round) => (now[index] ?? 0) - (readings[round]?.[index] ?? 0));
  }

  async copy(): Promise<Measured[]> {
    const [site, both] = [this.#site, [this.#home, this.#standby]];
    const samples = await this.#perCopy(() => [
      site.pausedSeconds(0),
      ...both.map((host) => site.writtenMib(host)),
      ...both.map((host) => site.cpuSeconds(host)),
    ]);
    const withSum = (metric: string, unit: string, at: number): Measured[] => [
      [metric, unit, samples(at).map((own, round) => own + (samples(at + 1)[round] ?? 0))],
      [`${metric} on the home`, unit, samples(at)],
      [`${metric} on the standby`, unit, samples(at + 1)],
    ];
    return [['pause', 's', samples(0)], ...withSum('written', 'MiB', 1), ...withSum('cpu', 's', 3)];
  }

  /**
   * Measures a backup. Standby copies are made rare meanwhile, so that the only pause is the
   * backup's.
   */
  async backup(): Promise<Measured[]> {
    const site = this.#site;
    await this.#deploy(3600);
    await until(
      'no copy is being made',
      LONG_MS,
      async () => !(await site.recordOf(VOLUME)).copyRun,
    );
    const startMs = Date.now();
    await site.hosts.skein('backup', 'create', VOLUME);
    const [paused, seconds] = [site.pausedSeconds(startMs), (Date.now() - startMs) / 1000];
    await this.#deploy(this.#run.plan.everySeconds);
    return [
      ['pause', 's', [paused]],
      ['wall', 's', [seconds]],
    ];
  }

  async several(): Promise<Measured[]> {
    const { everySeconds } = this.#run.plan;
    await this.#deploy(everySeconds, ['second']);
    await this.#site.pathOf(this.#home, `${STACK}_second`, this.#isPooled);
    await this.#workload.writes(await this.#path());
    const samples = await this.#perCopy(() => [this.#site.pausedSeconds(0)]);
    const second = newestCopyOf(await this.#site.recordOf(`${STACK}_second`));
    assert.ok(second?.capturedAt, 'the second volume has a copy');
    await this.#deploy(everySeconds);
    await this.#site.hosts.skein('volume', 'update', '--copies=0', `${STACK}_second`);
    await this.#workload.writes(await this.#path());
    return [['pause', 's', samples(0)]];
  }

  /** The downtime is from the end of the old container to the start of the new one. */
  async move(): Promise<Measured[]> {
    const [site, workload] = [this.#site, this.#workload];
    await this.#nextCopy(Date.now());
    await workload.writes(await this.#path());
    const startMs = Date.now();
    await site.hosts.skein('volume', 'move', VOLUME, this.#standby.name);
    const seconds = (Date.now() - startMs) / 1000;
    [this.#home, this.#standby] = [this.#standby, this.#home];
    const { id, setAside } = await site.recordOf(VOLUME);
    await workload.check(await this.#path(), Infinity);
    const [[endedMs], [startedMs]] = [site.timesOf('die', startMs), site.timesOf('start', startMs)];
    assert.ok(endedMs !== undefined && startedMs !== undefined, 'the task was replaced');
    const outageMs = workload.outageMs?.(startMs);
    // Remove the data that the move set aside, which would otherwise take the volume's size again.
    for (const { directory } of setAside)
      await site.hosts.swarm.client.volumes.RemoveSetAside({ id, directory });
    return [
      ['downtime', 's', [(startedMs - endedMs) / 1000]],
      ...(outageMs === undefined ? [] : [['no writes', 's', [outageMs / 1000]] as const]),
      ['wall', 's', [seconds]],
    ];
  }

  /**
   * Measures frequent standby copies. `oldest` is what a power cut at the worst moment would have
   * lost.
   */
  async frequent(): Promise<Measured[]> {
    await this.#deploy(FREQUENT_SECONDS);
    let last = await this.#warmUp();
    const endMs = Date.now() + this.#run.plan.frequentSeconds * 1000;
    const gaps: number[] = [];
    const ages: number[] = [];
    while (Date.now() < endMs) {
      const next = await this.#nextCopy(last.capturedMs);
      gaps.push((next.capturedMs - last.capturedMs) / 1000);
      ages.push((next.completeMs - last.capturedMs) / 1000);
      last = next;
    }
    const overdue = gaps.filter((gap) => gap > OVERDUE_PERIODS * FREQUENT_SECONDS);
    // Wait until just before the next capture, the worst moment for the power cut that follows.
    await sleep(Math.max(0, last.capturedMs + (FREQUENT_SECONDS - 1) * 1000 - Date.now()));
    return [
      ['between', 's', gaps],
      ['overdue', 'copies', [overdue.length]],
      ['oldest', 's', [Math.max(...ages)]],
    ];
  }

  /** Fails over to the standby, and checks the data there. Returns the seconds of writes that are lost. */
  async cutPower(): Promise<number> {
    const [site, workload, home] = [this.#site, this.#workload, this.#home];
    const { hosts } = site;
    if (newestCopyOf(await site.recordOf(VOLUME)) === undefined) await this.#nextCopy(0);
    const container = await site.containerOf(home, 'app');
    const nodeId = (await site.recordOf(VOLUME)).home?.nodeId ?? '';
    await workload.writes(await this.#path());
    home.namespace.unplug();
    const cutMs = Date.now();
    await hosts.node(home)?.kill();
    await home.engine.docker('rm', '--force', container);
    await hosts.swarm.nodeIs(nodeId, NodeStatusState.DOWN, WAIT_MS);
    const copiedMs = hostDate(newestCopyOf(await site.recordOf(VOLUME))?.capturedAt).getTime();
    await hosts.skein('volume', 'failover', '--yes', VOLUME);
    this.#home = this.#standby;
    const path = await this.#path();
    await workload.check(path, copiedMs);
    return (cutMs - (await workload.lastWriteBefore(path, cutMs))) / 1000;
  }
}

/** Returns the figures only after the data has passed its check. */
export async function measureVolume(run: Run, data: Data, side: Side): Promise<Figure[]> {
  const note = (text: string): void => run.note(`${data.name}, ${side}: ${text}`);
  note('starting the nodes');
  // After the move, the volume's previous node needs space for a standby's two copies beside its
  // old data.
  const poolMib = 4 * mibOf(data) + 4096;
  const site = await Site.start(run, {
    names: ['manager', 'worker'],
    diskMib: poolMib + 8192,
    ...(side === 'pool' && { poolMib }),
  });
  const life = new Life({ ...run, note }, site, workloadOf(site, data, run), side === 'pool');
  const figures: Figure[] = [];
  const add = (row: Row, measured: readonly Measured[]): void => {
    const scenario = `${data.name}: ${SCENARIOS[row]}`;
    for (const [metric, unit, samples] of measured)
      figures.push({ scenario, side, metric, unit, samples });
  };
  try {
    await life.start();
    for (const row of run.plan.rows.filter((each) => each !== 'pgbench')) {
      note(SCENARIOS[row]);
      add(row, await life[row]());
    }
    note('a power cut, and the check of the data');
    const lostSeconds = await life.cutPower();
    if (run.plan.rows.includes('frequent')) add('frequent', [['lost', 's', [lostSeconds]]]);
    return figures;
  } catch (cause) {
    throw new Error(`cannot measure ${data.name} on ${side}\n${await site.hosts.describe()}`, {
      cause,
    });
  }
}
