/** One random life of a stack's volumes, from before their first deploy until after their removal. */
import { CommandError } from '../../../../src/main/cli/command-error.ts';
import { StoreError } from '../../../../src/main/cluster/store/transaction.ts';
import { ClientError } from '../../../../src/shared/client/errors.ts';
import { ANONYMOUS } from '../../../../src/shared/model/data/node-data.ts';
import { RpcError } from '../../../../src/shared/rpc/errors.ts';
import { NodeSpecAvailability } from '../../../../src/shared/wire/gen/specs.ts';
import { type NamedVolume, NamedVolumeStatus } from '../../../../src/shared/wire/gen/volumes.ts';
import { Choices } from '../../leader/choices.ts';
import { linesOf } from '../../leader/print.ts';
import type { RunResult } from '../../leader/simulation.ts';
import type { Listen } from '../../trace.ts';
import { EPOCH_MS, errorOf, World } from '../../world.ts';
import { specOf } from '../cluster.ts';
import { mountsOf } from '../engine.ts';
import { type Host, isFile } from './host.ts';
import { Life } from './life.ts';
import { type Part, STACK } from './project.ts';

const STEPS = 22;
const PAUSES_MS = [0, 500, 3000, 10_000, 25_000] as const;
/** Until the leader has marked a silent node as down. */
const DOWN_MS = 25_000;
const LONG_OUTAGE_MS = 180_000;
const HOUR_MS = 3_600_000;
/** Less than the seven days for which the source of a move is kept. */
const CLOCK_ERRORS_MS = [8 * HOUR_MS, HOUR_MS, 120_000, -120_000, -8 * HOUR_MS] as const;
const { ACTIVE } = NodeSpecAvailability;
const { NODE_DOWN, NODE_REMOVED, MISSING } = NamedVolumeStatus;

/** A step resolves with false if it has found nothing to do. */
type Step = () => Promise<unknown>;

export async function playSeed(seed: bigint, listen?: Listen): Promise<RunResult> {
  const world = new World(seed, listen, EPOCH_MS);
  const random = new Choices(~seed);
  const life = new Life(world, random);
  // Lists of tasks and the steps of a deploy measure their own duration, which would keep a seed from repeating.
  Object.defineProperty(performance, 'now', { value: world.time.nowMs, configurable: true });
  let failure: Error | null = null;
  try {
    await new Run(life, random).play();
  } catch (error) {
    failure = errorOf(error);
    world.note(`FAILED: ${failure.message}`);
    for (const line of life.cluster.stage.store.view(linesOf)) world.note(line);
  }
  Reflect.deleteProperty(performance, 'now');
  const digest = world.digest();
  // That cancels the real timers of orders that are still open.
  life.cluster.stage.end();
  life.manager.close();
  return { seed, digest, counts: life.counts, failure };
}

const isRefusal = (error: unknown): error is Error =>
  [ClientError, CommandError, RpcError, StoreError].some((kind) => error instanceof kind);

class Run {
  readonly #life: Life;
  readonly #random: Choices;
  /** A failover's stated time is exact only in a run without wrong clocks. */
  readonly #hasClockSteps: boolean;

  constructor(life: Life, random: Choices) {
    this.#life = life;
    this.#random = random;
    this.#hasClockSteps = random.chance(60);
  }

  async play(): Promise<void> {
    const { world, cluster, project, hosts } = this.#life;
    const random = this.#random;
    await this.#life.open(random.pick([0, 1, 5]));
    for (const part of project.parts.filter(({ isMadeByHand }) => isMadeByHand))
      this.#makeByHand(part);
    world.note(project.parts.map(({ name, kind }) => `${name}: ${kind}`).join(', '));
    await world.pass(5000);
    await this.#take('another node becomes the busiest');
    await this.#take('a deploy');
    if (random.chance(70)) await this.#take('copies are set');
    const names = Object.keys(this.#steps);
    for (let step = 0; step < STEPS; step += 1) {
      await world.pass(random.pick(PAUSES_MS));
      if (random.chance(30)) this.#disturb();
      await this.#take(random.pick(names));
      for (const host of hosts) if (random.chance(35)) this.#revive(host);
    }
    world.note('no more faults');
    for (const host of hosts) this.#revive(host);
    await world.pass(30_000);
    for (const { id } of this.#living.filter(({ isActive }) => !isActive))
      await cluster.setNode(id, { availability: ACTIVE });
    await this.#take('a deploy');
    await this.#longOutage();
    do await world.pass(30_000);
    while (this.#life.invariants.awaitsProblem);
  }

  /** A project that once moved to another server has left its old volume behind. */
  #makeByHand(part: Part): void {
    const life = this.#life;
    const first = this.#random.pick(life.hosts);
    life.makeByHand(part, first);
    if (part.kind !== 'on two servers') return;
    const second = this.#random.pick(life.hosts.filter((host) => host !== first));
    life.makeByHand(part, second, first);
    if (this.#random.chance(60)) part.rightNode = second.id;
  }

  /** Only the daemon is away from a node with data. Its containers keep writing, and nobody does anything. */
  async #loseDaemon(how: 'stopped' | 'frozen'): Promise<boolean> {
    const { world } = this.#life;
    const holders = this.#living.filter(({ isUp, engine }) => isUp && engine.volumes.size > 0);
    if (holders.length === 0) return false;
    const host = this.#random.pick(holders);
    world.note(`Skein is ${how} on ${host.id}`);
    if (how === 'stopped') host.runner.stopDaemon();
    else host.engine.isCutOff = true;
    await world.pause(this.#random.pick([5000, DOWN_MS, 3 * DOWN_MS]));
    this.#revive(host);
    return true;
  }

  /** The host with an image's volume or a single file stays down for minutes, and nobody does anything. */
  async #longOutage(): Promise<void> {
    const { world, count } = this.#life;
    const host = this.#living.find(({ engine }) =>
      engine.running.some(({ task }) =>
        mountsOf(task).some(({ source }) => ANONYMOUS.test(source) || isFile(source)),
      ),
    );
    if (host === undefined) return;
    world.note(`${host.id} is down for long`);
    count('a long outage');
    host.runner.kill(true);
    await world.pass(LONG_OUTAGE_MS);
    this.#revive(host);
  }

  get #living(): Host[] {
    return this.#life.hosts.filter(({ isGone }) => !isGone);
  }

  async #take(name: string): Promise<void> {
    await this.#life.cluster.during(this.#try(name, this.#steps[name]));
  }

  /** Counts the step unless it is refused. */
  async #try(name: string, step: Step | undefined): Promise<void> {
    const { world, count, user } = this.#life;
    world.note(`STEP ${name}`);
    try {
      if ((await step?.()) !== false) count(name);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      world.note(`refused: ${error.message}`);
    }
    user.readDeclarations();
  }

  /** A fault that strikes while the next step is carried out. */
  #disturb(): void {
    const { world, cluster, count } = this.#life;
    const random = this.#random;
    const host = random.pick(this.#living);
    const faults: Readonly<Record<string, () => void>> = {
      'an election': () => cluster.stage.begin(),
      'a power loss': () => host.runner.kill(random.chance(50)),
      'a partition': () => void (host.engine.isCutOff = true),
      'a crash': () => host.engine.running.forEach((each) => host.engine.crash(each)),
      'a clock step': () => this.#stepClock(random.chance(50) ? host : undefined),
    };
    const name = random.pick(Object.keys(faults).slice(0, this.#hasClockSteps ? undefined : -1));
    world.after(random.pick([0, 50, 1000, 3000, 6000]) + world.upTo(500), () => {
      world.note(`FAULT ${name} (${host.id})`);
      count(`${name} during a step`);
      faults[name]?.();
    });
  }

  #revive(host: Host): void {
    if (host.isGone || !host.engine.isCutOff) return;
    this.#life.world.note(`${host.id} is back`);
    host.revive();
  }

  /** Sets the clock of a host, or else the leader's, and corrects it later. */
  #stepClock(host: Host | undefined): void {
    const { world, cluster } = this.#life;
    const set = (errorMs: number): void => {
      world.note(`the clock of ${host?.id ?? 'the leader'} is off by ${errorMs} ms`);
      if (host === undefined) cluster.stage.setClock(errorMs);
      else host.engine.clockErrorMs = errorMs;
    };
    this.#life.hadWrongClock = true;
    set(this.#random.pick(CLOCK_ERRORS_MS));
    world.after(this.#random.pick([2000, 2000, 60_000]), () => set(0));
  }

  async #withVolume(
    command: (volume: NamedVolume) => Promise<unknown>,
    isFit: (volume: NamedVolume) => boolean = () => true,
  ): Promise<unknown> {
    const volumes = (await this.#life.user.volumes()).filter(isFit);
    if (volumes.length === 0) return false;
    const volume = this.#random.pick(volumes);
    this.#life.world.note(`with ${volume.name} on ${volume.hostname}`);
    return command(volume);
  }

  #withSetAside(command: (volume: NamedVolume, directory: string) => Promise<void>) {
    return this.#withVolume(
      (volume) => command(volume, this.#random.pick(volume.record?.setAside ?? []).directory),
      ({ record }) => (record?.setAside.length ?? 0) > 0,
    );
  }

  /** A node with a volume fails, sometimes with its disk, and the user recovers. */
  async #loseNode(holders: readonly Host[]): Promise<unknown> {
    const { world, invariants, count, user } = this.#life;
    const random = this.#random;
    const host = random.pick(holders.length > 0 ? holders : this.#living);
    const isForGood = this.#living.length > 2 && random.chance(40);
    world.note(`${host.id} is lost${isForGood ? ' with its disk' : ''}`);
    if (isForGood || random.chance(60)) host.runner.kill(random.chance(50));
    else host.engine.isCutOff = true;
    if (isForGood) {
      invariants.excuse(() => host.destroyDisk());
      count('a disk is lost');
    }
    await world.pause(DOWN_MS);
    if (random.chance(30)) this.#disturb();
    for (const volume of await user.volumes())
      if (isLost(volume) && random.chance(85))
        await this.#try('a failover', () => user.failOver(volume));
    await world.pause(random.pick([0, 15_000, 15_000]));
    return true;
  }

  async #removeWithData(): Promise<void> {
    const { user, project } = this.#life;
    const addsVolume = this.#random.chance(35);
    await user.removeStackWithData(async () => {
      if (!addsVolume) return;
      project.late.users = ['writer'];
      await this.#try('a volume appears before the answer', () => user.deploy());
      project.late.users = [];
    });
    if (this.#random.chance(40)) await this.#try('a restore', () => user.restore(STACK));
  }

  /** Expects the release to fail. */
  async #undo(atomic: boolean): Promise<boolean> {
    try {
      await this.#life.user.deploy({ crashes: true, atomic });
    } catch (error) {
      if (error instanceof ClientError && /rolled back|undone/.test(error.message)) return true;
      throw error;
    }
    return false;
  }

  readonly #steps: Readonly<Record<string, Step>> = {
    'a deploy': () => this.#life.user.deploy(),
    'a deploy with other users': () => {
      this.#part().drawUsers(this.#random);
      return this.#life.user.deploy();
    },
    'a volume is no longer mounted': async () => {
      const { user } = this.#life;
      const own = this.#life.project.parts.slice(0, 2).find(({ kind }) => kind === 'own');
      const part = own ?? this.#part();
      if (own !== undefined && this.#random.chance(75)) {
        part.isProtected = true;
        await this.#try('a volume is declared external', () => user.deploy());
      }
      const { users } = part;
      part.users = [];
      await user.deploy().finally(() => (part.users = users));
      if (this.#random.chance(70))
        await this.#try('stack rm --volumes', () => this.#removeWithData());
    },
    'an undo': () => this.#undo(this.#random.chance(40)),
    'a rollback': () => this.#life.user.rollBack(),
    'a run': async () => {
      const part = this.#part();
      return !part.isPrivate && this.#life.user.run(part);
    },
    'writes begin': async () => {
      const quiet = this.#life.project.parts.filter(({ isQuiet }) => isQuiet);
      if (quiet.length === 0) return false;
      await this.#try('a backup', () => this.#life.user.backUp());
      for (const part of quiet) part.isQuiet = false;
      await this.#life.world.pause(5000);
      if (this.#random.chance(50)) return true;
      for (const part of quiet) part.isQuiet = true;
      await this.#try('a restore', () => this.#life.user.restore(STACK));
      return true;
    },
    'another node becomes the busiest': async () => {
      const { cluster, manager } = this.#life;
      const constraints = [`node.id==${this.#random.pick(this.#living).id}`];
      const spec = specOf('ballast', { mounts: [], replicas: 5, constraints });
      const known = cluster.service('ballast');
      if (known) await manager.client.control.RemoveService({ serviceId: known.id });
      await manager.client.control.CreateService({ spec });
      await this.#life.world.pause(2000);
    },
    'copies are set': async () => {
      const count = this.#random.pick([1, 1, 2, 2, 0]);
      const volumes = await this.#life.user.volumes();
      for (const volume of volumes) await this.#life.user.setCopies(volume, count);
      return volumes.length > 0;
    },
    'a backup': () => this.#life.user.backUp(),
    'a restore': () => {
      const { user, target } = this.#life;
      const isNamed = target.ids.length > 0 && this.#random.chance(40);
      return user.restore(STACK, isNamed ? this.#random.pick(target.ids) : undefined);
    },
    'a revert': () => this.#withSetAside((...data) => this.#life.user.revert(...data)),
    'a move': () => this.#move(),
    'a clock step, a move and a lost node': async () => {
      if (!this.#hasClockSteps) return this.#move();
      const { world, user, cluster } = this.#life;
      return this.#withVolume(async (volume) => {
        await user.setCopies(volume, 1);
        this.#stepClock(this.#random.chance(30) ? this.#random.pick(this.#living) : undefined);
        await world.pause(3000);
        await user.move(volume, '');
        await world.pause(this.#random.pick([20_000, 70_000]));
        const homeId = cluster.records(volume.name)[0]?.home?.nodeId;
        return this.#loseNode(this.#living.filter(({ id }) => id === homeId));
      });
    },
    'a drain': async () => {
      const { manager, world, cluster } = this.#life;
      const { id: nodeId } = this.#random.pick(this.#living);
      const { control, volumes } = manager.client;
      await volumes.Drain({ nodeId });
      await world.pause(20_000);
      const { meta, spec } = cluster.stage.store.view((view) => view.nodes.get(nodeId)) ?? {};
      const active = { ...spec, availability: ACTIVE };
      await control.UpdateNode({ nodeId, nodeVersion: meta?.version, spec: active });
    },
    'a node is lost': () =>
      this.#loseNode(this.#living.filter(({ engine }) => engine.volumes.size > 0)),
    'a crash': async () => {
      const { engine } = this.#random.pick(this.#living);
      for (const container of engine.running) engine.crash(container);
    },
    'a reboot': async () => {
      const host = this.#random.pick(this.#living);
      host.engine.shutDown();
      host.runner.kill(false);
      await this.#life.world.pause(this.#random.pick([5000, DOWN_MS]));
      this.#revive(host);
    },
    'service restart': () => this.#life.user.restart(this.#part()),
    'Skein is stopped': () => this.#loseDaemon('stopped'),
    'Skein is frozen': () => this.#loseDaemon('frozen'),
    'a reset': () => this.#withVolume((volume) => this.#life.user.reset(volume), isLost),
    'an election': async () => this.#life.cluster.stage.begin(),
    "a step of the leader's clock": async () => this.#hasClockSteps && this.#stepClock(undefined),
    "a step of a host's clock": async () =>
      this.#hasClockSteps && this.#stepClock(this.#random.pick(this.#living)),
    'stack rm': async () => {
      const { user } = this.#life;
      await user.removeStack();
      if (this.#random.chance(50)) await this.#try('volume rm', this.#removeVolume);
      if (this.#random.chance(70)) await this.#try('a deploy', () => user.deploy());
    },
    'stack rm --volumes': async () => {
      await this.#removeWithData();
      if (this.#random.chance(70)) await this.#try('a deploy', () => this.#life.user.deploy());
    },
    'volume rm of set-aside data': () =>
      this.#withSetAside((...data) => this.#life.user.removeSetAside(...data)),
  };

  readonly #removeVolume: Step = () =>
    this.#withVolume(
      (volume) => this.#life.user.removeVolume(volume),
      ({ usedBy }) => usedBy.length === 0,
    );

  #part() {
    return this.#random.pick(this.#life.project.parts.slice(0, 2));
  }

  #move(): Promise<unknown> {
    const nodeId = this.#random.pick(['', this.#random.pick(this.#living).id]);
    return this.#withVolume((volume) => this.#life.user.move(volume, nodeId));
  }
}

function isLost({ status }: NamedVolume): boolean {
  return status === NODE_DOWN || status === NODE_REMOVED || status === MISSING;
}
