/**
 * Skein's nftables tables. Each is written by `nft -f -`, which applies a batch atomically, and is
 * written again when something else has deleted or flushed it, as a firewall reload does (NFT1 to NFT3).
 */
import { KernelTables } from './netlink.ts';
import { NFT_NEEDS_ROOT, nftProblem, type RunNft, runNft } from './nft.ts';
import { whyOf } from '../kit/why.ts';

/** How often the kernel is checked for missing tables, and failed writes are retried. */
const CHECK_PERIOD_MS = 3000;
/** Within five checks nft runs or a failed probe is repeated, so that its removal or installation is noticed. */
const CHECKS_PER_PROBE = 5;

/**
 * A table's family and name, as nft commands take them. `ownerId` is a node or network ID, so that nodes
 * in one network namespace do not overwrite each other's tables.
 */
export function tableName(
  family: 'ip' | 'inet' | 'bridge',
  purpose: string,
  ownerId: string,
): string {
  if (!/^\w+$/.test(ownerId)) throw new Error(`invalid ID ${JSON.stringify(ownerId)}`);
  return `${family} skein_${purpose}_${ownerId}`;
}

export type TableSource = {
  /** The whole table: what goes between the braces of `table NAME { }`. Called just before a write. */
  readonly content: () => string;
  /**
   * Commands that bring the table from the last `content` or `changes` up to date; empty if it is.
   * Without this function, or if it returns undefined, the write replaces the table.
   */
  readonly changes?: () => string | undefined;
  /** An earlier process wrote the table: the first write uses `changes` too. */
  readonly exists?: boolean;
  /** Called after the table has been written again because it was missing or a write had failed. */
  readonly onRepaired?: () => void;
  /** Called with the error when writes start to fail, and with '' when they succeed again. */
  readonly onProblem: (problem: string) => void;
};

export type NftTable = {
  /** Resolves with whether the kernel has the current state. Calls that wait together share one batch. */
  readonly write: () => Promise<boolean>;
  /** Deletes the table, also one that an earlier process wrote. Later writes do nothing. */
  readonly remove: () => Promise<void>;
};

type Table = TableSource & {
  readonly name: string;
  state: 'unwritten' | 'written' | 'outdated';
  /** Whether it has had rules since it was last replaced. */
  hadRules?: boolean;
  problem: string;
  queued: Promise<boolean> | undefined;
};

type FailedProbe = { readonly batch: string; readonly onUsable: () => void; problem: string };

/** Deleting a table that does not exist is an error, so it is added first. */
export const deletion = (name: string): string => `add table ${name}\ndelete table ${name}\n`;

export class Nftables {
  readonly #run: RunNft;
  readonly #kernel = new KernelTables();
  readonly #tables = new Set<Table>();
  readonly #timer = setInterval(() => this.#startCheck(), CHECK_PERIOD_MS).unref();
  readonly #failedProbes = new Set<FailedProbe>();
  readonly #onProblem: (problem: string) => void;
  #queue: Promise<unknown> = Promise.resolve();
  #isCheckQueued = false;
  #isProbing = false;
  #checks = 0;
  #checksSinceRun = 0;
  #problem = '';

  /** @param onProblem called with why some rules cannot be written, and with '' when all can again */
  constructor(run: RunNft = runNft, onProblem: (problem: string) => void = () => undefined) {
    this.#run = async (...command) => {
      const output = await run(...command);
      this.#checksSinceRun = 0;
      return output;
    };
    this.#onProblem = onProblem;
  }

  /**
   * Resolves with why this process cannot use nftables, or with '' if it can. `content` is a table body
   * with the expressions that the caller needs from the kernel. Changes nothing.
   *
   * @param onUsable makes a failed probe repeat, and is called when it succeeds
   */
  async probe(
    content = '',
    family: 'ip' | 'inet' | 'bridge' = 'inet',
    onUsable?: () => void,
  ): Promise<string> {
    const batch = `table ${family} skein_probe {\n${content}\n}\n`;
    const problem = await this.#try(batch);
    if (problem !== '' && onUsable !== undefined) {
      this.#failedProbes.add({ batch, onUsable, problem });
      this.#summarize();
    }
    return problem;
  }

  /** The kernel is not touched before the first `write` or `remove`. */
  table(name: string, source: TableSource): NftTable {
    const state = source.exists === true ? 'written' : 'unwritten';
    const table: Table = { ...source, name, state, problem: '', queued: undefined };
    this.#tables.add(table);
    return { write: () => this.#write(table), remove: () => this.#remove(table) };
  }

  /** The family and name of every table in the kernel. */
  async list(): Promise<readonly string[]> {
    // `list tables` loads every rule and set first: with 1,000 services it takes ten times as long.
    const listed = await this.#run(['list', 'chains']);
    return Array.from(listed.matchAll(/^table (\S+ \S+)/gm), ([, name = '']) => name);
  }

  /** Deletes a table, if it exists. */
  async delete(name: string): Promise<void> {
    await this.#enqueue(() => this.#run(['-f', '-'], deletion(name)));
  }

  /** Waits for queued batches. The tables stay in the kernel. */
  async close(): Promise<void> {
    clearInterval(this.#timer);
    this.#failedProbes.clear();
    await this.#queue;
    this.#kernel.close();
  }

  #try(batch: string): Promise<string> {
    return this.#run(['--check', '-f', '-'], batch).then(
      () => '',
      (error: unknown) => nftProblem(whyOf(error)),
    );
  }

  async #repeatProbes(): Promise<void> {
    for (const probe of this.#failedProbes) {
      if (probe.problem === NFT_NEEDS_ROOT) continue;
      probe.problem = await this.#try(probe.batch);
      if (probe.problem === '' && this.#failedProbes.delete(probe)) probe.onUsable();
    }
    this.#summarize();
  }

  #report(table: Table, problem: string): void {
    if (problem !== table.problem) {
      table.problem = problem;
      table.onProblem(problem);
    }
    this.#summarize();
  }

  #summarize(): void {
    const all = [...this.#failedProbes, ...this.#tables];
    const problem = all.find((each) => each.problem !== '')?.problem ?? '';
    if (problem === this.#problem) return;
    this.#problem = problem;
    this.#onProblem(problem);
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work);
    this.#queue = Promise.allSettled([result]);
    return result;
  }

  #write(table: Table): Promise<boolean> {
    table.queued ??= this.#enqueue(() => {
      table.queued = undefined;
      return this.#apply(table);
    });
    return table.queued;
  }

  async #apply(table: Table): Promise<boolean> {
    if (!this.#tables.has(table)) return false;
    const { name, content, changes } = table;
    const isIncremental = table.state === 'written' && changes !== undefined;
    try {
      const update = isIncremental ? changes() : undefined;
      const batch = update ?? `${deletion(name)}table ${name} {\n${content()}\n}\n`;
      if (batch !== '') await this.#run(['-f', '-'], batch);
      if (update === undefined || table.hadRules !== true)
        table.hadRules = this.#kernel.hasRules(name);
      if (table.state === 'outdated') table.onRepaired?.();
      table.state = 'written';
      this.#report(table, '');
      return true;
    } catch (error) {
      table.state = 'outdated';
      // The table may have been deleted or changed from outside.
      if (isIncremental) return this.#apply(table);
      this.#report(table, whyOf(error));
      return false;
    }
  }

  async #remove(table: Table): Promise<void> {
    this.#tables.delete(table);
    this.#summarize();
    try {
      await this.delete(table.name);
    } catch (error) {
      this.#report(table, whyOf(error));
    }
  }

  #startCheck(): void {
    if ((this.#checks += 1) % CHECKS_PER_PROBE === 0 && !this.#isProbing) {
      this.#isProbing = true;
      void this.#repeatProbes().finally(() => (this.#isProbing = false));
    }
    this.#checksSinceRun += 1;
    this.repair();
  }

  /** Writes missing tables again now, ahead of the periodic check. */
  repair(): void {
    const isRunDue = this.#checksSinceRun >= CHECKS_PER_PROBE;
    const isFine = (table: Table): boolean =>
      table.state === 'unwritten' ||
      (table.state === 'written' &&
        !isRunDue &&
        this.#kernel.has(table.name) &&
        !this.#isFlushed(table));
    if (this.#isCheckQueued || this.#tables.values().every(isFine)) return;
    this.#isCheckQueued = true;
    void this.#enqueue(() => this.#check());
  }

  #isFlushed({ hadRules, name }: Table): boolean {
    return hadRules === true && !this.#kernel.hasRules(name);
  }

  async #check(): Promise<void> {
    // A table that is deleted from now on needs another check.
    this.#isCheckQueued = false;
    // If the list cannot be read, every table is written again, and that write reports the error.
    const present = new Set(await this.list().catch(() => []));
    for (const table of this.#tables) {
      if (table.state === 'written' && (!present.has(table.name) || this.#isFlushed(table)))
        table.state = 'outdated';
      if (table.state === 'outdated') await this.#apply(table);
    }
  }
}
