/** What must hold during and after a patch. The checks look at containers and disks, and use none of the command's rules. */
import assert from 'node:assert/strict';
import type { Step } from '../../../src/main/cli/hosts/patch/plan.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import type { ShownPlan } from './command.ts';
import { MEMORY_GIB } from './layout.ts';
import type { Server } from './server.ts';
import type { Site } from './site.ts';

const { ACTIVE, DRAIN } = NodeSpecAvailability;
const TICK_MS = 500;
/** A task that stops before its replacement starts is down for at most so long. A reboot takes longer. */
const RESTART_MS = 20_000;
/** The same for a task whose volumes move, apart from grace periods. */
const MOVE_MS = 35_000;

export class Invariants {
  /** Until a step fails, outages are compared with the plan. */
  hasFailed = false;
  readonly #site: Site;
  /** The services that ran at the start, with their servers. */
  readonly #ranOn = new Map<string, readonly Server[]>();
  /** The same, when the current server's turn began. */
  readonly #beforeTurn = new Set<string>();
  readonly #protected: readonly string[];
  readonly #homes = new Map<string, readonly (string | undefined)[]>();
  readonly #due: readonly Server[];
  readonly #downSinceMs = new Map<string, number>();
  /** The services of which a plan has said that they end. */
  readonly #ending = new Set<string>();
  readonly #lost = new Set<Server>();
  #plan: ShownPlan | undefined;
  #turn: Server | undefined;
  #noted: Server | undefined;

  constructor(site: Site) {
    this.#site = site;
    for (const name of site.services.keys()) {
      const servers = site.servers.filter((server) => server.runs(name));
      if (servers.length > 0) this.#ranOn.set(name, servers);
    }
    const volumes = [...site.volumes.keys()];
    this.#protected = volumes.filter((name) => site.isProtected(name));
    for (const name of volumes) this.#homes.set(name, [site.homeOf(name)]);
    this.#due = site.servers.filter(({ machine }) => machine.packages.length > 0);
    for (const server of site.servers) {
      server.machine.onJob = (job) => this.#guarded(() => this.#checkJob(server, job));
      server.machine.onNote = () => this.#guarded(() => this.#checkTurn(server));
    }
    site.world.time.turns.every(TICK_MS, () => this.#guarded(() => this.#tick()));
  }

  readonly onPlan = (plan: ShownPlan): void => {
    this.#plan = plan;
    for (const name of this.#ranOn.keys())
      if (new RegExp(`${name}\\b.* not replaced`).test(plan.text)) this.#ending.add(name);
  };

  readonly onReport = (id: string, line: string): void => {
    const server = this.#site.server(id);
    // Until then, the command may still be waiting for the last server's services.
    if (server === this.#turn || line.startsWith('waiting')) return;
    this.#turn = server;
    this.#beforeTurn.clear();
    for (const name of this.#ranOn.keys()) if (server.runs(name)) this.#beforeTurn.add(name);
  };

  /** As after any failure of a host, tasks that were reached at its address may move, and those that are not restarted end. */
  onLoss(server: Server): void {
    this.#lost.add(server);
    for (const [name, { life }] of this.#site.services)
      if (server.runs(name) && life === 'not restarted') this.#ending.add(name);
  }

  /** The second invariant. A server that can run nothing must also attract no task, and cause no failover. */
  checkEnd(): void {
    const turn = this.#turn;
    if (turn?.machine.reboots === 1 && this.#step()?.drains && !this.#lost.has(turn))
      assert.ok(
        (turn.isUp && turn.engine.rejection === '') || this.#site.availabilityOf(turn) === DRAIN,
        `given back: the command has ended, and ${turn.id} can run nothing`,
      );
    for (const name of this.#down()) {
      const able = this.#site.servers.find((server) => this.#couldRun(server, name));
      assert.ok(!able, `left down: the command has ended, and ${able?.id} could run ${name}`);
    }
  }

  /** After a run that has succeeded. */
  checkPatched(): void {
    const site = this.#site;
    this.#checkRecovered();
    for (const server of site.servers) {
      const { id, machine, availability } = server;
      assert.deepEqual(
        [machine.packages, machine.reboots, machine.note, site.availabilityOf(server)],
        [[], Number(this.#due.includes(server)), '', availability],
        `${id} is not patched, or not as the user left it`,
      );
    }
  }

  #guarded(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.#site.world.fail(error);
    }
  }

  /** A service at its server's address is down on any other. */
  #down(): string[] {
    const site = this.#site;
    return [...this.#ranOn]
      .filter(([name]) => !this.#ending.has(name))
      .filter(([name, first]) => {
        const isBound = site.service(name).address && !first.some((each) => this.#lost.has(each));
        return (isBound ? first : site.servers).every((server) => !server.runs(name));
      })
      .map(([name]) => name);
  }

  #tick(): void {
    const { world, servers } = this.#site;
    this.#checkData();
    const isOut = (server: Server): boolean =>
      server.machine.job === undefined || this.#site.availabilityOf(server) !== server.availability;
    assert.ok(servers.filter(isOut).length <= 1, 'more than one server is out');
    const broken = servers.filter(({ engine }) => engine.rejection !== '');
    assert.ok(broken.length <= 1, 'a bad package has reached a second server');
    for (const { id, machine } of servers) assert.ok(machine.reboots <= 1, `${id} reboots twice`);

    const down = this.#down();
    for (const name of this.#downSinceMs.keys())
      if (!down.includes(name)) this.#downSinceMs.delete(name);
    for (const name of down) {
      const ms = world.nowMs - this.#downSinceMs.getOrInsert(name, world.nowMs);
      assert.ok(
        this.hasFailed || ms < this.#plannedMs(name),
        `not in the plan: ${name} has been down for ${Math.round(ms / 1000)} s in the turn of ${this.#turn?.id}`,
      );
    }
  }

  #step(): Step | undefined {
    return this.#plan?.steps.find(({ node }) => node.id === this.#turn?.id);
  }

  /** The first invariant: for how long the plan lets a service be down in the current turn. */
  #plannedMs(name: string): number {
    const step = this.#step();
    if (this.#plan === undefined || step === undefined) return 0;
    const row = this.#plan.text.split('\n').find((line) => line.startsWith(`${step.node.id} `));
    if (step.waiting.includes(name) && row?.includes(name)) return Infinity;
    if (!this.#beforeTurn.has(name)) return 0;
    const own = this.#tiedTo(name).flatMap((each) => this.#site.service(each).volumes ?? []);
    const move = step.moves.find(({ volumes }) => volumes.some((each) => own.includes(each.name)));
    if (move === undefined) return RESTART_MS;
    const { text } = this.#plan;
    const named = [...this.#site.services].filter(
      ([other, { volumes = [] }]) =>
        move.volumes.some((each) => volumes.includes(each.name)) &&
        text.includes(`grace period of ${other})`),
    );
    return MOVE_MS + 1000 * Math.max(0, ...named.map(([, { graceS = 0 }]) => graceS));
  }

  /** The services that must share its host, with itself. */
  #tiedTo(name: string): readonly string[] {
    const tied = new Set([name]);
    for (const one of tied) {
      const { volumes = [], beside } = this.#site.service(one);
      for (const [other, layout] of this.#site.services) {
        const shares = layout.volumes?.some((volume) => volumes.includes(volume));
        if (shares || layout.beside === one || beside === other) tied.add(other);
      }
    }
    return [...tied];
  }

  #couldRun(server: Server, name: string): boolean {
    const site = this.#site;
    const { id, engine } = server;
    const { address, path, notOn = [], memoryGib = 0, replicas } = site.service(name);
    const ranHere = this.#ranOn.get(name)?.includes(server) === true;
    const tied = this.#tiedTo(name);
    const reservedGib = engine.running
      .map(({ task }) => site.service(task.serviceAnnotations.name).memoryGib ?? 0)
      .reduce((sum, each) => sum + each, 0);
    return (
      site.leaderId !== undefined &&
      server.isUp &&
      engine.rejection === '' &&
      !site.crashes(name, server) &&
      server.availability === ACTIVE &&
      (ranHere || (!address && replicas !== 'global')) &&
      !notOn.includes(id) &&
      (path?.servers.includes(id) ?? true) &&
      reservedGib + memoryGib <= MEMORY_GIB &&
      tied.flatMap((each) => site.service(each).volumes ?? []).every((v) => site.homeOf(v) === id)
    );
  }

  #checkData(): void {
    for (const [name, homes] of this.#homes) {
      const home = this.#site.homeOf(name);
      if (home === homes.at(-1)) continue;
      // A move counts once its tasks have started. Otherwise the leader takes it back.
      const { trial, operation, failedOver } = this.#site.cluster.record(name);
      if ((trial ?? operation ?? failedOver) !== undefined) continue;
      assert.ok(!this.#site.volumes.get(name)?.isPinned, `the pinned volume ${name} has moved`);
      assert.equal(homes.length, 1, `${name} moves twice`);
      const isPlanned = this.#plan?.steps.some(({ moves }) =>
        moves.some(
          ({ volumes, target }) => target.id === home && volumes.some((each) => each.name === name),
        ),
      );
      assert.ok(isPlanned || this.hasFailed, `not in the plan: ${name} has moved to ${home}`);
      this.#homes.set(name, [...homes, home]);
    }
  }

  #checkTurn(server: Server): void {
    const others = this.#site.servers.filter((each) => each !== server);
    assert.ok(
      others.every(({ machine }) => machine.note === ''),
      'two servers have a note',
    );
    if (server !== this.#noted) this.#checkRecovered();
    this.#noted = server;
  }

  #checkRecovered(): void {
    assert.deepEqual(this.#down(), [], 'the run goes on while services are down');
    const exposed = this.#protected.filter((name) => !this.#site.isProtected(name));
    assert.deepEqual(exposed, [], 'the run goes on before failover is ready again');
  }

  #checkJob(server: Server, job: 'install' | 'reboot'): void {
    const { managers, servers } = this.#site;
    const left = managers.filter((each) => each.isUp && each !== server);
    assert.ok(
      job === 'install' || managers.length < 3 || 2 * left.length > managers.length,
      `the reboot of ${server.id} loses the quorum`,
    );
    if (servers.every((each) => each === server || each.availability !== ACTIVE)) return;
    assert.equal(this.#site.availabilityOf(server), DRAIN, `${server.id} is not drained`);
    // Such a task serves until its replacement does, and has no data.
    const stayed = [...this.#site.services].filter(
      ([name, { startsFirst }]) => server.runs(name) && !startsFirst,
    );
    assert.deepEqual(stayed, [], `${server.id} is not empty`);
  }
}
