/** The faults of one run of the command. */
import { CommandError } from '../../../src/main/cli/command-error.ts';
import { ClientError } from '../../../src/shared/client/errors.ts';
import { Code, RpcError } from '../../../src/shared/rpc/errors.ts';
import { TransferKind } from '../../../src/shared/wire/gen/volume_jobs.ts';
import { type CommandOptions, patch } from './command.ts';
import type { Invariants } from './invariants.ts';
import type { Caller } from './machine.ts';
import type { Server } from './server.ts';
import type { Site } from './site.ts';

export const FAULTS = [
  'download',
  'move',
  'start',
  'install',
  'manager',
  'reboot',
  'boot',
  'engine',
] as const;

export type Trouble = {
  /**
   * With `start`, replacements exit on other servers than their own. With `manager`, another manager shuts down during
   * an installation. `engine` comes with a package, and so hits every further server too.
   */
  readonly fault?: (typeof FAULTS)[number] | undefined;
  /** So many servers are patched before the fault begins, but never all. */
  readonly spared?: number;
  /** The client is killed, or loses its connection once. */
  readonly interruption?: 'killed' | 'lost' | undefined;
  /** When: each call that changes something has a point before it, and one after it. */
  readonly point?: number;
  /** So many other calls follow that point first. */
  readonly reads?: number;
};

const isChange = (call: string): boolean =>
  !/^(?:List|Get|Status|inspect|require|jobResult|why|isTakenOver|claim)/.test(call);

class Killed extends Error {}

export type Outcome = 'patched' | 'refused' | 'stopped' | 'killed';

export class Attempt {
  /** The faults that have had an effect. */
  readonly struck = new Set<string>();
  error: Error | undefined;
  readonly #site: Site;
  readonly #invariants: Invariants;
  readonly #trouble: Trouble;
  readonly #turns = new Set<string>();
  readonly #killed = Promise.withResolvers<never>();
  #lostManager: Server | undefined;
  #isRepaired = false;
  #spared = Infinity;
  #points = 0;
  #reads = 0;

  constructor(site: Site, invariants: Invariants, trouble: Trouble = {}) {
    this.#site = site;
    this.#invariants = invariants;
    this.#trouble = trouble;
    const hosts = new Map(site.services.keys().map((name) => [name, site.cluster.where(name)]));
    site.crashes = (name, { id }) => !hosts.get(name)?.includes(id) && this.#strikes('start');
    for (const { machine, runner } of site.servers) {
      machine.fails = (fault) => this.#strikes(fault);
      runner.failure = ({ work }) =>
        work?.case === 'receive' && work.value.kind === TransferKind.FINAL && this.#strikes('move')
          ? 'the disk is full'
          : undefined;
    }
  }

  async run(options: CommandOptions = {}): Promise<Outcome> {
    const invariants = this.#invariants;
    let hasPlan = false;
    const onPlan: CommandOptions['onPlan'] = (plan) => {
      hasPlan = true;
      this.#spared = Math.min(this.#trouble.spared ?? 0, plan.steps.length - 1);
      invariants.onPlan(plan);
    };
    const onReport = (id: string, line: string): void => {
      this.#turns.add(id);
      invariants.onReport(id, line);
      if (line === 'installing') this.#loseManager(id);
    };
    try {
      const given = { ...options, call: this.#call, onPlan, onReport };
      await patch(this.#site, given, this.#killed.promise);
      return 'patched';
    } catch (error) {
      if (error instanceof Killed) return 'killed';
      const isKnown =
        error instanceof CommandError || error instanceof ClientError || error instanceof RpcError;
      if (!isKnown) throw error;
      this.error = error;
      this.#site.world.note(`the command fails: ${error.message}`);
      invariants.hasFailed ||= hasPlan;
      return hasPlan || this.struck.has('lost') ? 'stopped' : 'refused';
    }
  }

  /** Ends the fault, as a user would before the next run. */
  repair(): void {
    this.#isRepaired = true;
    this.#lostManager?.boot();
    for (const { engine } of this.#site.servers) engine.rejection = '';
  }

  #strike(what: string): true {
    if (!this.struck.has(what)) this.#site.world.note(`fault: ${what}`);
    this.struck.add(what);
    return (this.#invariants.hasFailed = true);
  }

  #strikes(fault: Trouble['fault']): boolean {
    const isDue = !this.#isRepaired && this.#turns.size > this.#spared;
    return fault !== undefined && fault === this.#trouble.fault && isDue && this.#strike(fault);
  }

  #loseManager(patchedId: string): void {
    const { managers } = this.#site;
    if (managers.length < 3 || this.#lostManager || !this.#strikes('manager')) return;
    this.#lostManager = this.#site.world.pick(managers.filter(({ id }) => id !== patchedId));
    this.#invariants.onLoss(this.#lostManager);
    this.#lostManager.shutDown();
  }

  /** A killed client gets no further response, so none of its clean-up runs. */
  async #pass(call: string): Promise<void> {
    const { interruption, point = 1, reads = 0 } = this.#trouble;
    if (interruption === undefined || this.struck.has('lost')) return;
    if (this.#points >= point) this.#reads += 1;
    else if (isChange(call)) this.#points += 1;
    if (this.#points < point || this.#reads < reads) return;
    this.#strike(interruption);
    if (interruption === 'lost') {
      throw /^[A-Z]/.test(call)
        ? new RpcError(Code.UNAVAILABLE, 'connection lost')
        : new ClientError('failed', 'connection lost');
    }
    this.#killed.reject(new Killed());
    await Promise.withResolvers().promise;
  }

  readonly #call: Caller = async (name, work) => {
    await this.#pass(name);
    const result = await work();
    await this.#pass(name);
    return result;
  };
}
