/** The terminal of a deploy without `--verbose`, and of long work on volumes. Code that finds it prints a summary, and its details as the status. */
import type { Clock } from '../../shared/client/cluster.ts';
import { singleLine } from '../../shared/kit/message-lines.ts';
import { realClock } from '../cluster/rpc/cluster.ts';
import { wrap } from './present/table.ts';
import { paint, type Terminal } from './terminal/terminal.ts';

const TICK_MS = 1000;
/** How long a log stays silent before it gets the status as a line. */
const SILENCE_MS = 30_000;
const STATUS_LINES_MAX = 4;
const WIDTH_DEFAULT = 80;

export class BriefTerminal implements Terminal {
  /** The services of which a new task has started, in any step of the deploy. */
  readonly started = new Map<string, { readonly isRouted: boolean }>();
  /** Notes about the files, which wait for the plan. */
  readonly fileNotes: string[] = [];

  /** Prints no status and no progress. */
  readonly isQuiet: boolean;

  readonly #inner: Terminal;
  readonly #clock: Clock;
  #status: { text: string; readonly sinceMs: number; readonly ended: AbortController } | undefined;
  readonly #warnings = new Set<string>();
  #general: string | undefined;
  #hasFailed = false;
  #drawn = 0;
  #printedAtMs: number;

  constructor(inner: Terminal, clock: Clock = realClock, isQuiet = false) {
    this.isQuiet = isQuiet;
    this.#inner = inner;
    this.#clock = clock;
    this.#printedAtMs = clock.nowMs();
  }

  get live(): boolean {
    return this.#inner.live;
  }

  get color(): boolean {
    return this.#inner.color;
  }

  get columns(): number | undefined {
    return this.#inner.columns;
  }

  get progressColumns(): number | undefined {
    return this.#inner.progressColumns;
  }

  /** The deploy has failed. What follows, such as a rollback, prints only its warnings. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  markFailed(): void {
    this.#hasFailed = true;
  }

  readonly read: Terminal['read'] = (maxBytes) => this.#inner.read(maxBytes);
  readonly pour: Terminal['pour'] = (to, line) => this.#inner.pour(to, line);
  readonly redraw: Terminal['redraw'] = (lines, text) => this.#inner.redraw(lines, text);
  readonly out = (text: string): void => this.#print('out', text);
  readonly err = (text: string): void =>
    this.#print(
      'err',
      text.replaceAll(/^(?:Warning|Note): .*\n/gm, (line) => this.#once(line)),
    );

  /** Says what the command is busy with, until `endStatus`: in place on a terminal, and in a log after a silence. */
  status(text: string): void {
    if (this.isQuiet) return;
    if (this.#status === undefined) {
      this.#status = { text, sinceMs: this.#clock.nowMs(), ended: new AbortController() };
      void this.#tickUntil(this.#status.ended.signal);
    } else if (this.#status.text === text) return;
    this.#status.text = text;
    this.#draw();
  }

  /** Runs `work` with this status, to which `endStatus` returns meanwhile. */
  async during<T>(text: string, work: () => Promise<T>): Promise<T> {
    const outer = this.#general;
    this.#general = text;
    this.status(text);
    try {
      return await work();
    } finally {
      this.#general = outer;
      this.endStatus();
    }
  }

  endStatus(): void {
    if (this.#general !== undefined) return this.status(this.#general);
    this.#status?.ended.abort();
    this.#status = undefined;
    this.#erase();
  }

  /** Several steps of a deploy, and its rollback, make the same checks. */
  #once(warning: string): string {
    if (this.#warnings.has(warning)) return '';
    this.#warnings.add(warning);
    return warning;
  }

  #print(to: 'out' | 'err', text: string): void {
    if (text === '') return;
    this.#erase();
    this.#inner[to](text);
    this.#printedAtMs = this.#clock.nowMs();
    this.#draw();
  }

  async #tickUntil(ended: AbortSignal): Promise<void> {
    for (;;) {
      // It rejects only when the signal is aborted.
      await this.#clock.sleep(TICK_MS, ended).catch(() => undefined);
      if (ended.aborted) return;
      if (this.live) this.#draw();
      else if (this.#clock.nowMs() - this.#printedAtMs >= SILENCE_MS)
        this.err(`${this.#statusLine()}\n`);
    }
  }

  #statusLine(): string {
    const { text = '', sinceMs = 0 } = this.#status ?? {};
    return `[${Math.floor((this.#clock.nowMs() - sinceMs) / 1000)}s] ${singleLine(text)}`;
  }

  #draw(): void {
    if (!this.live || this.#status === undefined) return;
    // A line that wraps would not be drawn over. Some terminals wrap after the last column.
    const width = Math.max(2, (this.progressColumns ?? WIDTH_DEFAULT) - 1);
    const lines = wrap(this.#statusLine(), width).slice(0, STATUS_LINES_MAX);
    this.redraw(this.#drawn, lines.map((line) => `${paint(this, 'cyan', line)}\n`).join(''));
    this.#drawn = lines.length;
  }

  #erase(): void {
    if (this.#drawn > 0) this.redraw(this.#drawn, '');
    this.#drawn = 0;
  }
}

/** Undefined where everything is printed. */
export const briefOf = (terminal: Terminal): BriefTerminal | undefined =>
  terminal instanceof BriefTerminal ? terminal : undefined;

type OutputFlags = Readonly<Record<'verbose' | 'quiet' | 'dry-run', boolean>>;

/** The terminal for the flags of `stack deploy` or `stack rollback`. */
export const releaseTerminal = (terminal: Terminal, flags: OutputFlags): Terminal =>
  flags.verbose || flags['dry-run']
    ? terminal
    : new BriefTerminal(terminal, realClock, flags.quiet);

/** Runs `work`, which may take long without printing anything. */
export const withStatus = <T>(
  terminal: Terminal,
  text: string,
  work: () => Promise<T>,
): Promise<T> => briefOf(terminal)?.during(text, work) ?? work();
