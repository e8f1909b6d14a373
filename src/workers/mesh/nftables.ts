/**
 * Skein's nftables tables. Each is written by `nft -f -`, which applies a batch atomically, and is
 * written again when something else has deleted it, as a firewall reload does (SPEC.md, rules NFT1 to NFT3).
 */
import { execFile } from 'node:child_process';
import { whyOf } from '../../shared/kit/why.ts';

/** How often the kernel is checked for missing tables, and failed writes are retried. */
const CHECK_PERIOD_MS = 3000;
const COMMAND_TIMEOUT_MS = 30_000;

/** Runs `nft` and resolves with its output. Rejects with its error message. */
export type RunNft = (args: readonly string[], input?: string) => Promise<string>;

/**
 * A child's standard input is a socket in Node, and some versions of nft (0.9.8, 1.0.9) read only a pipe or a file.
 * A here-document is one of these. Unlike in a pipeline, nft replaces the shell, so the timeout stops nft itself.
 */
const WITH_INPUT = 'exec nft "$@" <<END\n$(cat)\nEND';
/** Of the shell. */
const EXIT_NOT_FOUND = 127;

export const runNft: RunNft = (args, input = '') => {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const options = { maxBuffer: Infinity, timeout: COMMAND_TIMEOUT_MS };
  const [program, before] = input === '' ? ['nft', []] : ['/bin/sh', ['-c', WITH_INPUT, 'nft']];
  const child = execFile(program, [...before, ...args], options, (error, stdout, stderr) => {
    if (error === null) resolve(stdout);
    else if (error.code === 'ENOENT' || error.code === EXIT_NOT_FOUND)
      reject(new Error('nft is not installed (package nftables)'));
    else if (error.killed === true)
      reject(new Error(`nft did not finish within ${COMMAND_TIMEOUT_MS / 1000} s`));
    else reject(new Error(stderr.trim().split('\n', 2).join(': ') || error.message));
  });
  // If nft exits before it has read its input, the callback above reports why.
  child.stdin?.on('error', () => undefined);
  child.stdin?.end(input);
  return promise;
};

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
  problem: string;
  queued: Promise<boolean> | undefined;
};

/** Deleting a table that does not exist is an error, so it is added first. */
export const deletion = (name: string): string => `add table ${name}\ndelete table ${name}\n`;

export class Nftables {
  readonly #run: RunNft;
  readonly #tables = new Set<Table>();
  readonly #timer = setInterval(() => this.#startCheck(), CHECK_PERIOD_MS).unref();
  #queue: Promise<unknown> = Promise.resolve();
  #isChecking = false;

  constructor(run: RunNft = runNft) {
    this.#run = run;
  }

  /**
   * Resolves with why this process cannot use nftables, or with '' if it can. `content` is a table body
   * with the expressions that the caller needs from the kernel. Changes nothing.
   */
  async probe(content = '', family: 'ip' | 'inet' | 'bridge' = 'inet'): Promise<string> {
    try {
      await this.#run(['--check', '-f', '-'], `table ${family} skein_probe {\n${content}\n}\n`);
      return '';
    } catch (error) {
      const problem = whyOf(error);
      return /not permitted|must be root/.test(problem) ? 'nftables needs root' : problem;
    }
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
    await this.#queue;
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
      if (table.state === 'outdated') table.onRepaired?.();
      table.state = 'written';
      report(table, '');
      return true;
    } catch (error) {
      table.state = 'outdated';
      // The table may have been deleted or changed from outside.
      if (isIncremental) return this.#apply(table);
      report(table, whyOf(error));
      return false;
    }
  }

  async #remove(table: Table): Promise<void> {
    this.#tables.delete(table);
    try {
      await this.delete(table.name);
    } catch (error) {
      report(table, whyOf(error));
    }
  }

  #startCheck(): void {
    if (this.#isChecking || [...this.#tables].every(({ state }) => state === 'unwritten')) return;
    this.#isChecking = true;
    void this.#enqueue(() => this.#check()).finally(() => (this.#isChecking = false));
  }

  async #check(): Promise<void> {
    // If the list cannot be read, every table is written again, and that write reports the error.
    const present = new Set(await this.list().catch(() => []));
    for (const table of this.#tables) {
      if (table.state === 'written' && !present.has(table.name)) table.state = 'outdated';
      if (table.state === 'outdated') await this.#apply(table);
    }
  }
}

function report(table: Table, problem: string): void {
  if (problem === table.problem) return;
  table.problem = problem;
  table.onProblem(problem);
}
