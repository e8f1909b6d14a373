/** Runs one step: its operations and its fault together, then the wait for convergence and the checks of the results. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { millisOf } from '../../../src/shared/model/time.ts';
import { failedOverText } from '../../../src/shared/model/data/volume-failover.ts';
import type { Finished } from '../../support/run.ts';
import { until } from '../../support/until.ts';
import type { Container } from './checks/convergence.ts';
import { stillTrue } from './checks/status.ts';
import type { Cluster } from './cluster.ts';
import { type Fault, FAULTS } from './faults.ts';
import type { Host } from './lab/host.ts';
import {
  type DatabaseStart,
  type Disturbance,
  type Effect,
  HOST_NAMES,
  type Placement,
  type StepRecord,
  type Subject,
  VOLUME,
} from './observations.ts';
import type { Step } from './plan.ts';
import { remaining } from './remaining.ts';

export type Scene = {
  readonly step: StepRun;
  readonly cluster: Cluster;
  /** The host that the operation is about, or else the one on which its commands run. */
  readonly host: Host;
  /** Another host. */
  readonly peer: Host;
  /** All hosts that the step names for the operation, beginning with `host`. */
  readonly hosts: readonly Host[];
};

export type Operation = {
  readonly changes: readonly Subject[];
  /** How often it is chosen, relative to the default of 1. */
  readonly weight?: number;
  /** The faults that can be combined with it; by default all. */
  readonly faults?: readonly (keyof typeof FAULTS)[];
  /** The problems that stay listed by design if one of its commands fails. */
  readonly leaves?: readonly string[];
  /** The codes that it makes an alert send, although the shop's visitors notice nothing. */
  readonly alerts?: readonly string[];
  /** The fault's delay begins when the operation calls `beginFault`, instead of at its start. */
  readonly prepares?: boolean;
  readonly needsThreeManagers?: boolean;
  readonly run: (scene: Scene) => Promise<unknown>;
};

const WATCH_MS = 3000;
const RETRY_MS = 120_000;
/** Enough for the next copy of the database, and for two checks of the nodes' ports. */
const UNLISTED_MS = 45_000;

/** Faults that take one manager away and leave the other two a quorum. */
const LEADER_LOSSES: ReadonlySet<Fault> = new Set(
  (['kill-skein', 'stop-skein', 'freeze-skein', 'power-cut', 'isolate'] as const).map(
    (name) => FAULTS[name],
  ),
);
export const ROLLED_BACK = 5;

/** Ends an operation whose command has failed for a good reason. */
class Interrupted extends Error {}

type Action = () => Promise<unknown>;
type Before = {
  readonly leader: Host;
  readonly database: Host;
  readonly standby: Host | undefined;
  readonly release: string;
  readonly containers: readonly Container[];
};

/** Returns what is wrong. */
async function errorsOf(action: Action): Promise<string[]> {
  try {
    await action();
    return [];
  } catch (error) {
    if (error instanceof Interrupted) return [];
    const cause =
      error instanceof Error && error.cause instanceof Error ? ` (${error.cause.message})` : '';
    return [`${String(error)}${cause}`.replaceAll(/\s+/g, ' ')];
  }
}

export class StepRun {
  readonly before: Before;
  readonly changes: readonly Subject[];
  readonly faultEnded: Promise<void>;
  readonly #cluster: Cluster;
  readonly #step: Step;
  readonly #prepared = Promise.withResolvers<void>();
  readonly #disturbances: Disturbance[] = [];
  readonly #censuses: (readonly Container[])[];
  readonly #claims: Action[] = [];
  readonly #afterwards: Action[] = [];
  readonly #openLosses: number[] = [];
  readonly #provoked: string[] = [];
  /** The results of the commands that were given `--yes`. */
  readonly #consented = new WeakSet<Finished>();
  #hasFaultBegun = false;
  #hasConverged = false;
  #healedMs: number | undefined;
  #rejoin: StepRecord['rejoin'];
  #newDatabase: DatabaseStart | undefined;

  /** Resolves with false if the cluster has not converged, so that no further step makes sense. */
  static async run(cluster: Cluster, step: Step): Promise<boolean> {
    const needsStandby = step.operations.some(({ target }) => target.includes('standby'));
    if (needsStandby) await cluster.awaitStandbyCopy();
    const before = await until('the state before the step can be read', RETRY_MS, async () => ({
      leader: await cluster.leader(),
      database: await cluster.hostOf('shop_db'),
      standby: needsStandby
        ? cluster.host((await cluster.volume()).standbys[0]?.place?.hostname)
        : undefined,
      release: (
        await cluster.clients.request<{ release: string }>(cluster.host('h1'), 'port', 'GET /')
      ).release,
      containers: await cluster.containers(),
    }));
    cluster.log(`STEP ${step.text}`);
    cluster.log(
      `${before.leader.name} leads; ${before.containers.map(({ host, service }) => `${host}:${service}`).join(' ')}`,
    );
    return new StepRun(cluster, step, before).#run();
  }

  private constructor(cluster: Cluster, step: Step, before: Before) {
    this.#cluster = cluster;
    this.#step = step;
    this.before = before;
    this.changes = step.operations.flatMap(({ operation }) => operation.changes);
    this.#censuses = [before.containers];
    this.faultEnded = this.#runFault();
  }

  /** Whether the step has more than one operation or fault. */
  get hasCompany(): boolean {
    return this.#step.operations.length > 1 || this.#step.fault !== undefined;
  }

  /** Whether a fault or the other operation may make a command fail. */
  get isDisturbed(): boolean {
    if (this.#hasConverged) return false;
    // An operation on a node can take away the manager or the tasks that the other one uses.
    const interfere = this.#step.operations.length > 1 && this.changes.includes('nodes');
    return this.#hasFaultBegun || interfere;
  }

  disturb(hosts: readonly Host[], effect: Effect): Disturbance {
    const { managers } = this.#cluster;
    const disturbance = {
      ...effect,
      startMs: Date.now(),
      hosts: hosts.map(({ name }) => name),
      hitsOnlyManager: managers.length === 1 && managers.every((each) => hosts.includes(each)),
    };
    this.#disturbances.push(disturbance);
    return disturbance;
  }

  beginFault(): void {
    this.#prepared.resolve();
  }

  async inject(fault: Fault, host: Host, lasts: Action): Promise<void> {
    const cluster = this.#cluster;
    const others = cluster.others(host);
    const hit = { host: [host], others, all: cluster.hosts }[fault.hits ?? 'host'];
    const disturbance = this.disturb(hit, fault);
    cluster.log(`the fault begins on ${hit.map(({ name }) => name).join(', ')}`);
    await fault.run({ step: this, host, others, lasts });
    cluster.log('the fault has ended');
    const endMs = Date.now();
    disturbance.endMs = endMs;
    const managers = hit.filter(({ role }) => role === 'manager');
    if (!fault.isSilent || this.changes.includes('nodes') || managers.length === 0) return;
    await this.expect('the managers return', async () => {
      await until('they respond', RETRY_MS, async () => {
        await sleep(200);
        return Promise.all(managers.map((each) => cluster.raftStatus(each)));
      });
      const respondMs = Date.now() - endMs;
      await Promise.all(managers.map((each) => cluster.follows(each)));
      this.#rejoin = { respondMs, followMs: Date.now() - endMs };
    });
  }

  /** Runs a command, whatever its exit code. */
  async attempt(host: Host, args: readonly string[]): Promise<Finished> {
    const manager = this.#cluster.managerFor(host);
    const line = `${manager.name}: skein ${args.join(' ')}`;
    this.#cluster.log(line);
    const result = await manager.command(...args);
    if (args.includes('--yes')) this.#consented.add(result);
    this.#cluster.log(
      `${line}: exit code ${result.code}\n${result.stdout}${result.stderr}`
        .trim()
        .replaceAll('\n', '\n    '),
    );
    if (result.code !== 0)
      this.#cluster.seen.reportedCodes.push(
        ...this.#step.operations.flatMap(({ operation }) => operation.leaves ?? []),
      );
    return result;
  }

  /** Ends the operation if the command has failed. That is a violation unless it may fail. */
  require({ code, stderr }: Finished, mayFail = this.isDisturbed): void {
    if (code !== 0)
      throw mayFail
        ? new Interrupted()
        : new Error(`exit code ${code} without a fault: ${stderr.slice(-400)}`);
  }

  /** Runs a command that may fail only in a disturbed step, and returns its output. */
  async command(host: Host, ...args: readonly string[]): Promise<string> {
    const result = await this.attempt(host, args);
    this.require(result);
    return result.stdout;
  }

  /**
   * Runs a deploy or a stack's rollback, which has to survive the loss of a leader on another host. If the fault can
   * also take a new task away, the leader may roll the update back.
   *
   * @param excused the exit codes that the loss of a task may cause
   */
  async deploy(host: Host, args: readonly string[], excused = [ROLLED_BACK]): Promise<void> {
    const result = await this.attempt(host, args);
    const { fault } = this.#step;
    const { leader } = this.before;
    const losesLeader =
      fault !== undefined &&
      LEADER_LOSSES.has(fault.fault) &&
      this.#hostOf(fault.target) === leader;
    const mustSurvive =
      losesLeader && this.#cluster.managerFor(host) !== leader && !this.changes.includes('nodes');
    const isExcused = excused.includes(result.code) && fault?.fault.isInstant !== true;
    if (mustSurvive && result.code !== 0 && !isExcused) {
      throw new Error(
        `exit code ${result.code} beside a leader change: ${result.stderr.slice(-400)}`,
      );
    }
    this.require(result);
  }

  /** Each container that was seen during the step, once. */
  get containersSeen(): readonly Container[] {
    return [...new Map(this.#censuses.flat().map((each) => [each.id, each])).values()];
  }

  /** Repeats a command after the fault, as an operator would. @param done the error if an earlier attempt took effect */
  async insist(host: Host, args: readonly string[], done?: RegExp): Promise<void> {
    let result = await this.attempt(host, args);
    if (result.code !== 0 && this.#hasFaultBegun) await this.faultEnded;
    const deadline = Date.now() + RETRY_MS;
    while (result.code !== 0 && this.isDisturbed && Date.now() < deadline) {
      await sleep(5000);
      result = await this.attempt(host, args);
      if (done?.test(result.stderr)) return;
    }
    this.require(result, false);
  }

  /** Records a violation if `verify` throws. */
  async expect(what: string, verify: Action): Promise<void> {
    this.record(`expected that ${what}`, await errorsOf(verify));
  }

  /** Records a violation if anything is wrong. */
  record(what: string, wrong: readonly string[]): void {
    if (wrong.length > 0) this.#cluster.log(`WRONG ${what}: ${wrong.join('; ')}`);
    this.#cluster.seen.results.push({ atMs: Date.now(), what, wrong });
  }

  /** Checks what an exit code has promised: at once unless a fault is in the way, and again after convergence. */
  async claim(what: string, verify: Action): Promise<void> {
    this.#claims.push(() => this.expect(what, verify));
    if (this.isDisturbed || this.#disturbances.some(({ isPlanned }) => !isPlanned)) return;
    const wrong = await errorsOf(verify);
    if (!this.isDisturbed) this.record(`expected at the command's exit that ${what}`, wrong);
  }

  /** Runs `action` when the cluster has converged and the claims are checked. */
  afterwards(action: Action): void {
    this.#afterwards.push(action);
  }

  /**
   * A command has said that it discards the writes since `startMs`, which excuses their loss only after `--yes`.
   * If it has failed, its operation may still continue.
   */
  statesLoss(startMs: number, result: Finished): void {
    if (!this.#consented.has(result)) return;
    if (result.code === 0) this.#cluster.seen.statedLosses.push({ startMs, endMs: Date.now() });
    else this.#openLosses.push(startMs);
  }

  /** Adds a line to the run's report. */
  measure(text: string): void {
    this.#cluster.log(text);
    this.#cluster.seen.measurements.push(`${this.#step.text}: ${text}`);
  }

  /** The volume's setting is the consent to an automatic failover, and its alert says which orders may be lost. */
  async #confirmFailover(): Promise<void> {
    const cluster = this.#cluster;
    const { failedOver } = await cluster.volume();
    if (failedOver === undefined) return;
    assert.ok(cluster.isLeased, 'the volume has failed over by itself without --failover=auto');
    const reason = await until(
      'its alert arrives',
      RETRY_MS,
      () =>
        cluster.alerts().find((each) => each.reason?.includes(failedOverText(failedOver)))
          ?.reason ?? undefined,
    );
    const startMs = Date.parse(/copy of (\S+Z)/.exec(reason)?.[1] ?? '');
    const endMs = millisOf(failedOver.at);
    cluster.seen.statedLosses.push({ startMs, endMs, isAutomatic: true });
    await this.command(this.before.leader, 'volume', 'confirm', VOLUME);
  }

  async #noteNewDatabase(): Promise<void> {
    const [database] = await this.#cluster.containers('shop_db');
    const isNew = database && this.before.containers.every(({ id }) => id !== database.id);
    const hasServed = this.#cluster.seen.orders.some(({ endMs }) => endMs > Date.now() - 10_000);
    if (isNew && hasServed) this.#newDatabase = await this.#cluster.databaseStart();
  }

  #hostOf(target: string): Host {
    const { leader, database, standby } = this.before;
    const roles: Record<string, Host | undefined> = {
      leader,
      standby,
      db: database,
      follower: this.#cluster.others(leader)[0],
    };
    return roles[target] ?? this.#cluster.host(target);
  }

  async #runFault(): Promise<void> {
    if (this.#step.fault === undefined) return;
    const { fault, target, delayMs, lastsMs } = this.#step.fault;
    if (this.#step.operations.some(({ operation }) => operation.prepares))
      await this.#prepared.promise;
    await sleep(delayMs);
    this.#hasFaultBegun = true;
    await this.inject(fault, this.#hostOf(target), () => sleep(lastsMs));
  }

  async #runOperations(): Promise<void> {
    const cluster = this.#cluster;
    await Promise.all(
      this.#step.operations.map(({ operation, target }) => {
        const hosts = [...new Set(target.split('.').map((each) => this.#hostOf(each)))];
        const [host = assert.fail('no host')] = hosts;
        return this.expect('the operation succeeds', () =>
          operation.run({ step: this, cluster, host, hosts, peer: cluster.others(host)[0] }),
        );
      }),
    );
    this.beginFault();
  }

  async #watch(): Promise<void> {
    const cluster = this.#cluster;
    const lastFailure = cluster.seen.samples.findLast(({ error }) => error !== undefined);
    const isFailing = Date.now() - (lastFailure?.endMs ?? 0) < 2 * WATCH_MS;
    const [containers] = await Promise.all([
      cluster.visibleContainers(),
      cluster.recordAcceptQueues(),
      isFailing && cluster.problemLists(),
    ]);
    this.#censuses.push(containers);
  }

  #placementOf(name: string): Placement {
    const runsOn = (host: string) => (census: readonly Container[]) =>
      census.some((each) => each.host === host && each.service === name);
    return {
      always: HOST_NAMES.filter((host) => this.#censuses.every(runsOn(host))),
      ever: HOST_NAMES.filter((host) => this.#censuses.some(runsOn(host))),
    };
  }

  async #finish(): Promise<boolean> {
    const cluster = this.#cluster;
    this.#hasConverged = await cluster.converges('not converged');
    cluster.seen.statedLosses.push(
      ...this.#openLosses.map((startMs) => ({ startMs, endMs: Date.now() })),
    );
    await cluster.problemLists();
    await this.expect('the start of the database is known', () => this.#noteNewDatabase());
    if (!this.#hasConverged) return false;
    if (cluster.isLeased)
      await this.expect('an automatic failover is announced', () => this.#confirmFailover());
    for (const claim of this.#claims) await claim();
    await this.expect('the orders can be read', () =>
      until('the database responds', RETRY_MS, () => cluster.clients.audit()),
    );
    // With all replicas on one host, the next fault would either miss them or excuse every failed request.
    const webHosts = new Set((await cluster.containers('shop_web')).map(({ host }) => host));
    if (webHosts.size === 1)
      this.afterwards(() => this.command(this.before.leader, 'rebalance', 'shop_web'));
    for (const action of this.#afterwards) await this.expect('the operation ends', action);
    const isHealed =
      this.#afterwards.length === 0 ||
      (await cluster.converges('not converged after the last command'));
    if (!isHealed) return false;
    this.#healedMs = Date.now();
    const wrong = await remaining(
      async () => stillTrue(await cluster.problemLists(), cluster.seen.reportedCodes),
      UNLISTED_MS,
    );
    this.record('listed after it has healed', wrong);
    return true;
  }

  /** The step has made a command fail on purpose, which lists this problem and so may send it. */
  provoke(code: string): void {
    this.#provoked.push(code);
  }

  /** A fault can also keep a command from reporting its failure. */
  get #rightAlerts(): string[] {
    return this.#step.operations
      .flatMap(({ operation: { alerts = [], leaves = [] } }) =>
        this.hasCompany ? [...alerts, ...leaves] : alerts,
      )
      .concat(this.#provoked);
  }

  async #run(): Promise<boolean> {
    const startMs = Date.now();
    const watch = setInterval(() => void this.#watch(), WATCH_MS);
    try {
      await Promise.all([this.#runOperations(), this.faultEnded]);
      return await this.#finish();
    } finally {
      clearInterval(watch);
      this.#cluster.seen.steps.push({
        text: this.#step.text,
        startMs,
        endMs: Date.now(),
        changes: this.changes,
        healedMs: this.#healedMs,
        rightAlerts: this.#rightAlerts,
        disturbances: this.#disturbances,
        isLeased: this.#cluster.isLeased,
        newDatabase: this.#newDatabase,
        rejoin: this.#rejoin,
        placement: {
          web: this.#placementOf('shop_web'),
          single: this.#placementOf('shop_single'),
          db: this.#placementOf('shop_db'),
        },
      });
    }
  }
}
