/** One random run of services with data: first with faults and every operation, then until all run on their data. */
import assert from 'node:assert/strict';
import { VolumeOperationCause } from '../../../src/shared/wire/gen/volume_records.ts';
import { RpcError } from '../../../src/shared/rpc/errors.ts';
import { StoreError } from '../../../src/main/cluster/store/transaction.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import { alone } from '../leader/alone.ts';
import { GroupStage } from '../leader/group.ts';
import { Choices } from '../leader/choices.ts';
import { linesOf } from '../leader/print.ts';
import type { RunResult } from '../leader/simulation.ts';
import { checkStopOrder } from '../stop-order.ts';
import type { Listen } from '../trace.ts';
import { EPOCH_MS, errorOf, World } from '../world.ts';
import { Application } from './application.ts';
import { type Options, VolumeCluster } from './cluster.ts';
import { Dependencies } from './dependencies.ts';
import type { SimulatedEngine } from './engine.ts';
import { checkSingleWriter, forbidUnknownCopies, LastWrites } from './invariants.ts';
import { JobRunner } from './job-runner.ts';
import { Operator } from './operator.ts';

const GROUP_EVERY = 10n;
/** In these runs the engines have no companion, so volumes cannot move. */
const PLAIN_EVERY = 3n;
/** Two seeds in seven run the application, with every kind of data, instead of every operation on named volumes. */
const hasApplication = (seed: bigint): boolean => seed % 7n >= 5n;
/** Four in eleven of the others have `depends_on`. */
const hasDependencies = (seed: bigint): boolean =>
  !hasApplication(seed) && [2n, 3n, 4n, 5n].includes(seed % 11n);
const EVENTS = 60;
const PAUSES_MS = [0, 30, 300, 1000, 4000, 10_000, 30_000] as const;
/** Longer than the trial of a moved service (VMOV12), which a move may wait for. */
const STOPS_END_MS = 15 * 60_000;
const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;

type Replicas = NonNullable<Options['replicas']>;
type Services = Readonly<Record<string, { volume: string; replicas: Replicas[]; last: Replicas }>>;

/** Two services share `data`; the global one is not tracked, but has one writer at a time too. */
const SERVICES: Services = {
  db: { volume: 'data', replicas: [1, 1, 1, 0], last: 1 },
  backup: { volume: 'data', replicas: [1, 0], last: 1 },
  queue: { volume: 'queue-{{.Task.Slot}}', replicas: [0, 1, 2, 3], last: 3 },
  agent: { volume: 'spool', replicas: ['global'], last: 'global' },
};
/** Only in the runs with dependencies. */
const WEB: Services = { web: { volume: 'uploads', replicas: [1, 1, 1, 0], last: 1 } };
const STACK_POLICY = 'stack:shop';
const TRACKED = ['data', 'logs', 'queue-1', 'queue-2', 'queue-3'];

/** The events that give up no data. */
const APPLICATION_FAULTS = [
  'a node is cut off',
  'a container crashes',
  'containers stop slowly',
  'a node is drained or activated',
  'another manager leads',
  'placement dies',
  'commits take longer',
  'a volume is moved',
  'a node loses its power',
  'a node rejects tasks for a while',
  'a home is drained',
  'a node is activated',
  'a node is activated',
  'a node is activated',
];

export async function playSeed(seed: bigint, listen?: Listen): Promise<RunResult> {
  const world = new World(seed, listen, EPOCH_MS);
  const stage = seed % GROUP_EVERY === 0n ? new GroupStage(world) : alone(world);
  const random = new Choices(~seed);
  const run = new Run(new VolumeCluster(world, stage, 2 + random.below(3)), random, seed);
  let failure: Error | null = null;
  try {
    await run.play();
  } catch (error) {
    failure = errorOf(error);
    world.note(`FAILED: ${failure.message}`);
    for (const line of stage.store.view(linesOf)) world.note(line);
  }
  return { seed, digest: world.digest(), counts: run.counts, failure };
}

class Run {
  readonly counts: Record<string, number> = {};
  readonly #cluster: VolumeCluster;
  readonly #random: Choices;
  /** Faults of standbys come on top of the events, and do not make those rarer. */
  readonly #standbyFaults: Choices;
  /** So do moves into and out of pools, which the nodes of even seeds have. */
  readonly #pools: Choices | undefined;

  readonly #dependencies: Dependencies | undefined;
  readonly #services: Services = SERVICES;
  readonly #tracked: readonly string[] = TRACKED;
  readonly #operator: Operator;
  readonly #application: Application | undefined;
  readonly #runners = new Map<string, JobRunner>();

  constructor(cluster: VolumeCluster, random: Choices, seed: bigint) {
    this.#cluster = cluster;
    this.#random = random;
    this.#standbyFaults = new Choices(seed << 20n);
    const count = (what: string): void => this.#count(what);
    this.#application = hasApplication(seed) ? new Application(cluster, random, count) : undefined;
    if (hasDependencies(seed)) {
      this.#dependencies = new Dependencies(random, ['backup', 'queue', 'agent']);
      this.#services = { ...SERVICES, ...WEB };
      this.#tracked = [...TRACKED, 'uploads'];
    }
    const lastWrites = new LastWrites(cluster, this.#application ? [] : this.#tracked);
    forbidUnknownCopies(cluster);
    const { store, nowMs } = cluster.stage;
    store.watch((commit) => {
      try {
        store.view((view) => checkStopOrder(commit, view, nowMs()));
      } catch (error) {
        cluster.world.fail(error);
      }
    });
    this.#operator = new Operator(cluster, lastWrites, count);
    for (const engine of seed % PLAIN_EVERY === 0n ? [] : cluster.engines)
      this.#runners.set(engine.id, new JobRunner(cluster, engine, this.#runners));
    this.#pools = seed % 2n === 0n && this.#runners.size > 0 ? new Choices(seed << 21n) : undefined;
    for (const runner of this.#runners.values()) if (this.#pools?.chance(75)) runner.setPool();
    cluster.onStart = (engine, container) => {
      this.#count('a container starts');
      if (this.#application) return this.#application.onStart(engine, container);
      checkSingleWriter(engine, container);
      lastWrites.check(engine, container);
    };
  }

  async play(): Promise<void> {
    const cluster = this.#cluster;
    const random = this.#random;
    await cluster.open(random.pick([0, 1, 5]));
    for (const runner of this.#runners.values()) runner.start();
    if (this.#dependencies) await this.#deployStack(this.#dependencies);
    for (let i = 0; i < EVENTS; i += 1) {
      await cluster.world.pass(random.pick(PAUSES_MS));
      if (!cluster.stage.leader().isLeading) cluster.stage.begin();
      for (const engine of cluster.engines) if (random.chance(20)) this.#reconnect(engine);
      this.#disturbStandbys();
      if (this.#pools?.chance(15)) {
        const names = this.#application ? ['files', 'index'] : this.#tracked;
        await this.#unlessRefused(this.#operator.relocate(this.#pools.pick(names)));
        await cluster.world.pass(this.#pools.pick(PAUSES_MS));
      }
      await this.#unlessRefused(this.#happen());
    }
    await this.#checkReasons();
    await this.#checkRest();
  }

  #unlessRefused(action: Promise<void>): Promise<void> {
    return action.catch((error: unknown) => {
      if (!(error instanceof RpcError) && !(error instanceof StoreError)) throw error;
      this.#cluster.world.note(`refused: ${error.message}`);
    });
  }

  #reconnect(engine: SimulatedEngine): void {
    if (engine.isCutOff) this.#runners.get(engine.id)?.revive();
    engine.isCutOff = false;
  }

  #disturbStandbys(): void {
    const random = this.#standbyFaults;
    for (const name of this.#tracked) {
      const { standbys = [], operation } = this.#cluster.records(name)[0] ?? {};
      for (const { place, directory } of standbys) {
        const runner = this.#runners.get(place?.nodeId ?? '');
        if (runner === undefined) continue;
        // A failover that has begun may have checked its copy already.
        if (operation === undefined && random.chance(10)) runner.damage(name, directory);
        if (!random.chance(10)) continue;
        runner.images.clear();
        runner.pullError = () => 'connection refused';
        this.#cluster.world.after(60_000, () => (runner.pullError = () => undefined));
      }
    }
  }

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  async #happen(): Promise<void> {
    const cluster = this.#cluster;
    const { stage, world } = cluster;
    const random = this.#random;
    const engine = random.pick(cluster.engines);
    const service = random.pick(Object.keys(this.#services));
    const volume = random.pick(
      this.#application ? ['files', 'index'] : ['data', 'data', 'data', ...this.#tracked],
    );
    const operator = this.#operator;
    const home = cluster.records(volume)[0]?.home?.nodeId ?? engine.id;
    const nodeId = random.pick(['', engine.id]);
    const events: Readonly<Record<string, () => unknown>> = {
      'a service is deployed': () => this.#deploy(service),
      'a service is removed and deployed again': async () => {
        await cluster.remove(service);
        await this.#deploy(service);
      },
      'a node is cut off': () => (engine.isCutOff = true),
      'a container crashes': () =>
        engine.running.length > 0 && engine.crash(random.pick(engine.running)),
      'containers stop slowly': () => (engine.stopMs = random.pick([100, 9000, 90_000])),
      'a node is drained or activated': () =>
        cluster.setNode(engine.id, { availability: random.pick([ACTIVE, ACTIVE, PAUSE, DRAIN]) }),
      'a volume is pruned': () => engine.prune(volume),
      'another manager leads': () => stage.begin(),
      'placement dies': () => stage.leader().breakThread('placement'),
      'commits take longer': () => stage.delayCommits(random.pick([0, 5, 300])),
      'a volume is reset': () => operator.reset(volume),
      'a volume is copied and adopted': () => operator.adopt(volume, engine),
    };
    const operations: typeof events = {
      'a volume is moved': () => operator.move(volume, nodeId),
      'an operation is canceled': () => operator.cancel(volume),
      'copies are set': () => operator.setCopies(volume, random.pick([0, 1, 1, 2])),
      'a volume fails over': () => operator.failOver(volume, nodeId),
      'a volume is restored': () => operator.restore(volume, nodeId),
      'a volume is reverted': () => operator.revert(volume, nodeId, this.#runners),
      'a node loses its power': () => this.#runners.get(engine.id)?.kill(random.chance(50)),
      'a home is lost and fails over': async () => {
        this.#runners.get(home)?.kill(random.chance(50));
        await world.pass(25_000);
        await operator.failOver(volume, nodeId);
      },
      'a node rejects tasks for a while': () => {
        engine.rejection = 'bind source path does not exist';
        world.after(20_000, () => (engine.rejection = ''));
      },
      'a home is drained': () => cluster.setNode(home, { availability: DRAIN }),
      'a node is activated': () => cluster.setNode(engine.id, { availability: ACTIVE }),
    };
    const changes = this.#application?.events();
    const event = changes
      ? random.pick(random.chance(50) ? Object.keys(changes) : APPLICATION_FAULTS)
      : this.#pick(
          Object.keys(this.#runners.size > 0 && random.chance(50) ? operations : events),
          volume,
        );
    this.#count(event);
    world.note(`${event} (${engine.id}, ${volume})`);
    await { ...events, ...operations, ...changes }[event]?.();
  }

  #pick(choices: readonly string[], volume: string): string {
    const random = this.#random;
    const isBusy = this.#cluster.records(volume)[0]?.operation !== undefined;
    const interruptions = [
      'a volume is reset',
      'a volume is copied and adopted',
      'an operation is canceled',
    ];
    return random.chance(15)
      ? 'a service is deployed'
      : random.pick(isBusy && random.chance(45) ? interruptions : choices);
  }

  #optionsOf(name: string): Options {
    const { volume = '' } = this.#services[name] ?? {};
    // A second volume, which has to stay with the first. Only a move can reunite them.
    const also = name === 'db' && this.#runners.size > 0 && { also: 'logs' };
    return { volume, ...also, ...this.#dependencies?.optionsOf(name) };
  }

  #deploy(name: string): Promise<void> {
    const image = this.#random.pick(['a', 'b', 'c', 'missing']);
    const replicas = this.#random.pick(this.#services[name]?.replicas ?? []);
    return this.#cluster.deploy(name, { ...this.#optionsOf(name), image, replicas });
  }

  /** In the runs that skip the deploys, many tasks create their volume and then only wait. */
  async #deployStack({ hasStackCopies }: Dependencies): Promise<void> {
    if (hasStackCopies) await this.#operator.setCopies(STACK_POLICY, 1);
    if (this.#random.chance(30)) return;
    for (const [name, { last }] of Object.entries(this.#services)) {
      const replicas = last === 'global' ? last : 1;
      await this.#cluster.deploy(name, { ...this.#optionsOf(name), replicas });
    }
  }

  /** While faults last, a task that waits for the node of its volume says so. */
  async #checkReasons(): Promise<void> {
    const cluster = this.#cluster;
    if (!cluster.stage.leader().isLeading) cluster.stage.begin();
    await cluster.world.pass(200_000);
    for (const name of ['db', 'backup']) {
      if (cluster.records()[0]?.home === undefined) continue;
      for (const { id, status } of cluster.wanted(name)) {
        if (status.state !== TaskState.PENDING) continue;
        this.#count('a task waits for its volume');
        assert.match(
          status.err,
          this.#runners.size === 0
            ? /^waiting for volume data, which is on node/
            : /volumes? (data|logs)/,
          `${id}: ${status.err}`,
        );
      }
    }
  }

  /** Without faults, and with lost volumes reset, every service runs and nothing more is written. */
  async #checkRest(): Promise<void> {
    const cluster = this.#cluster;
    const { stage, world } = cluster;
    world.note('no more faults');
    if (this.#application) this.#application.losesReports = false;
    stage.delayCommits(0);
    for (const engine of cluster.engines) this.#reconnect(Object.assign(engine, { stopMs: 100 }));
    await world.pass(120_000);
    await cluster.untilLed();
    if (this.#dependencies) await this.#checkStopsEnd();
    for (const { id } of cluster.engines) await cluster.setNode(id, { availability: ACTIVE });
    await (this.#application?.checkRest(this.#runners.size > 0) ?? this.#checkServices());
    const index = stage.store.appliedIndex;
    await world.pass(120_000);
    assert.equal(stage.store.appliedIndex, index, 'something is written at rest');
  }

  /** No move or drain waits for another forever. Activating the nodes, or a deploy, would hide that. */
  async #checkStopsEnd(): Promise<void> {
    const { stage, world, engines } = this.#cluster;
    const unfinished = (): string[] => [
      ...this.#tracked.filter((name) => this.#cluster.records(name)[0]?.operation !== undefined),
      ...engines
        .filter(({ id }) =>
          stage.store.view((view) => view.nodes.get(id)?.spec.availability === DRAIN),
        )
        .flatMap(({ running }) => running.map(({ task }) => task.id)),
    ];
    const wait = async (): Promise<void> => {
      for (let ms = 0; ms < STOPS_END_MS && unfinished().length > 0; ms += 10_000)
        await world.pass(10_000);
    };
    await wait();
    // A move that the leader has given up keeps its task until the operator consents, as "node drain --yes" does.
    const records = this.#tracked.flatMap((name) => this.#cluster.records(name));
    if (unfinished().length > 0 && records.every(({ operation }) => operation === undefined)) {
      for (const { home, outcome } of records) {
        if (outcome?.gaveUp !== true || outcome.cause !== VolumeOperationCause.DRAIN) continue;
        await this.#operator.leaveVolumes(home?.nodeId ?? '');
      }
      await wait();
    }
    assert.deepEqual(unfinished(), [], 'an operation or a drain does not end');
  }

  async #checkServices(): Promise<void> {
    const cluster = this.#cluster;
    const { world } = cluster;
    for (const name of this.#tracked) await this.#operator.setCopies(name, 0);
    if (this.#dependencies?.hasStackCopies) await this.#operator.setCopies(STACK_POLICY, 0);
    await world.pass(10_000);
    for (const [name, { last: replicas }] of Object.entries(this.#services)) {
      // An update goes on past the slots whose volume is missing.
      const update = { parallelism: 0, failureAction: 1 } as const;
      await cluster.deploy(name, { ...this.#optionsOf(name), image: 'last', replicas, update });
    }
    await world.pass(180_000);
    // A task finds one missing volume at a time.
    for (let round = 0; round < 3; round += 1) {
      await this.#operator.repair(this.#tracked);
      await world.pass(120_000);
    }
    for (const [name, { last: replicas }] of Object.entries(this.#services)) {
      const count = replicas === 'global' ? cluster.engines.length : replicas;
      assert.equal(cluster.runsOn(name).length, count, `containers of ${name}`);
    }
    for (const name of this.#tracked.filter((each) => each !== 'logs' || this.#runners.size > 0))
      assert.equal(cluster.records(name).length, 1, `records of ${name}`);
  }
}
