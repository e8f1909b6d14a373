/** One source with its last report: reads it one call at a time, and remembers since when each problem exists. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { problemKey } from '../../../shared/model/monitoring/problems.ts';
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { Problem } from '../../../shared/wire/gen/problems.ts';
import type { ProblemsContext } from './context.ts';
import type { Found, ProblemSource } from './source.ts';

const REASON_LENGTH_MAX = 1000;
const REPORT_AGE_MAX_MS = 120_000;
const BRIEF_WAIT_MS = 1000;

const shortened = (text: string): string =>
  text.length > REASON_LENGTH_MAX
    ? `${text.slice(0, REASON_LENGTH_MAX - 3).toWellFormed()}...`
    : text;

type Context = Pick<ProblemsContext, 'nowMs' | 'turns' | 'log'>;
type Entry = { readonly found: Found; readonly problem: Problem };

export class TrackedSource {
  readonly source: ProblemSource;
  warnings: readonly string[] = [];
  readonly #context: Context;
  readonly #onChange: () => void;
  #found: readonly Found[] = [];
  #entries = new Map<string, Entry>();
  #readAtMs = -Infinity;
  #running: Promise<void> | undefined;
  #queued: Promise<void> | undefined;

  constructor(source: ProblemSource, context: Context, onChange: () => void) {
    this.source = source;
    this.#context = context;
    this.#onChange = onChange;
  }

  get problems(): readonly Problem[] {
    return Array.from(this.#entries.values(), ({ problem }) => problem);
  }

  get found(): readonly Found[] {
    return this.#found;
  }

  get isReading(): boolean {
    return this.#running !== undefined;
  }

  /** Like `refresh`, but a node that is slow to answer delays it only briefly if there is an earlier report. */
  async current(): Promise<void> {
    const { turns } = this.#context;
    const { pollMs } = this.source;
    const canDoWithout = pollMs !== undefined && turns.nowMs() - this.#readAtMs < REPORT_AGE_MAX_MS;
    if (!canDoWithout) return this.refresh();
    const { promise, resolve } = Promise.withResolvers<void>();
    return Promise.race([this.refresh(), promise]).finally(turns.after(BRIEF_WAIT_MS, resolve));
  }

  /** Resolves when the report is current: begun after this call or, of a polled source, recent. Never rejects. */
  refresh(): Promise<void> {
    const { pollMs } = this.source;
    if (this.#running === undefined) {
      const isRecent = this.#context.turns.nowMs() - this.#readAtMs < (pollMs ?? 0);
      if (isRecent) return Promise.resolve();
      return (this.#running = this.#read().finally(() => (this.#running = undefined)));
    }
    if (pollMs !== undefined) return this.#running;
    return (this.#queued ??= this.#running.then(() => {
      this.#queued = undefined;
      return this.refresh();
    }));
  }

  async #read(): Promise<void> {
    const { subject } = this.source;
    try {
      const { found, warnings = [] } = await this.source.read();
      this.#take(found, warnings);
    } catch (error) {
      const cause = error instanceof Error ? error.message : String(error);
      const warnings = [shortened(`cannot check ${subject}: ${cause}`)];
      if (!deepEqual(warnings, this.warnings)) {
        this.#context.log.info({ error }, `cannot check ${subject} for problems`);
      }
      this.#take(this.#found, warnings);
    }
    this.#readAtMs = this.#context.turns.nowMs();
  }

  #take(all: readonly Found[], warnings: readonly string[]): void {
    let hasChanged = !deepEqual(warnings, this.warnings);
    this.warnings = warnings;
    if (all !== this.#found) {
      const entries = new Map<string, Entry>();
      for (const found of all) {
        const suffix = found.occurrence === undefined ? '' : `@${found.occurrence}`;
        const key = problemKey(found.code, found.kind, found.objectId) + suffix;
        const old = this.#entries.get(key);
        const problem = old?.found === found ? old.problem : this.#problem(key, found, old);
        hasChanged ||= problem !== old?.problem;
        entries.set(key, { found, problem });
      }
      hasChanged ||= entries.size !== this.#entries.size;
      [this.#found, this.#entries] = [all, entries];
    }
    if (hasChanged) this.#onChange();
  }

  /** Returns the old object if nothing differs. */
  #problem(key: string, { sinceMs, lastSeenMs, ...found }: Found, old: Entry | undefined): Problem {
    const knownMs = old === undefined ? this.#context.nowMs() : millisOf(old.problem.since);
    const since = timestampOf(Math.round(Math.min(sinceMs ?? Infinity, knownMs)));
    const lastSeen = lastSeenMs === undefined ? undefined : timestampOf(Math.round(lastSeenMs));
    const reason = shortened(found.reason);
    const problem = Problem.create({ ...found, key, since, lastSeen, reason });
    return old !== undefined && deepEqual(problem, old.problem) ? old.problem : problem;
  }
}
