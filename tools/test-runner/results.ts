/** Collects what a test run skipped, what failed and how long each file took. */
import { relative } from 'node:path';
import type { TestEvent } from 'node:test/reporters';
import { inspect } from 'node:util';
import { Progress } from './progress.ts';
import { isSharedScript } from './shared-processes.ts';
import { ROOT } from './stages.ts';

const SLOWEST = 10;

/** How much of the failures the summary repeats, for logs of which only the end is kept. */
const FAILURES_SHOWN = 3;
const LINES_PER_FAILURE = 12;
const LINE_LENGTH = 200;

const isOfSubtests = (error: Error): boolean =>
  Reflect.get(error, 'failureType') === 'subtestsFailed';

type Origin = { file?: string | undefined; entryFile?: string | undefined; name: string };

/** A helper such as `longTest` may define a test, so the file that was started takes precedence. */
function fileOf({ file, entryFile, name }: Origin): string {
  if (file !== undefined && isSharedScript(file)) return name;
  const isOwnProcess = entryFile !== undefined && !isSharedScript(entryFile);
  return relative(ROOT, isOwnProcess ? entryFile : (file ?? name));
}

/** The start of an error's message; of a long difference, only the lines that differ. */
function excerpt({ cause, message }: Error): string[] {
  const lines = (cause instanceof Error ? cause.message : message).split('\n').filter(Boolean);
  const changed = lines.filter((line) => /^[+-] /.test(line));
  return (lines.length > LINES_PER_FAILURE && changed.length > 0 ? changed : lines)
    .slice(0, LINES_PER_FAILURE)
    .map((line) => `  ${line.slice(0, LINE_LENGTH)}`);
}

/** What to print as soon as a test has failed; undefined for any other event. */
export function failureNotice({ type, data }: TestEvent): string | undefined {
  if (type !== 'test:complete' || data.todo !== undefined) return undefined;
  const { error } = data.details;
  if (error === undefined || isOfSubtests(error)) return undefined;
  const text = inspect(error.cause ?? error).replaceAll(/^/gm, '  ');
  return `\nFailure in ${fileOf(data)}: ${data.name}\n${text}\n\n`;
}

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

export class Results {
  readonly progress = new Progress();
  /** Tests and suites, by the reason for which they were skipped. */
  readonly #skipped = new Map<string, string[]>();
  readonly #failedFiles = new Set<string>();
  readonly #failures: string[][] = [];
  readonly #durations: { readonly file: string; readonly ms: number }[] = [];

  get hasSkips(): boolean {
    return this.#skipped.size > 0;
  }

  /** Records an event of Node's test runner, and returns whether it is a failure. */
  add(event: TestEvent): boolean {
    this.progress.add(event);
    const { type, data } = event;
    if (type === 'test:summary' && data.file !== undefined && !isSharedScript(data.file)) {
      this.#durations.push({ file: relative(ROOT, data.file), ms: data.duration_ms });
    }
    if (type !== 'test:pass' && type !== 'test:fail') return false;
    const file = fileOf(data);
    if (data.nesting === 0 && isSharedScript(data.file ?? ''))
      this.#durations.push({ file, ms: data.details.duration_ms });
    // The result of a test marked "todo" is ignored, so it checks as little as a skipped one.
    const reason = data.skip ?? data.todo ?? false;
    if (reason !== false) {
      const text = typeof reason === 'string' && reason !== '' ? reason : 'no reason given';
      this.#skipped.getOrInsert(text, []).push(`${file}: ${data.name}`);
    }
    const isFailure = type === 'test:fail' && data.todo === undefined;
    if (!isFailure) return false;
    this.#failedFiles.add(file);
    const { error } = data.details;
    if (!isOfSubtests(error)) this.#failures.push([data.name, ...excerpt(error)]);
    return true;
  }

  /** The section of the slowest files. */
  slowest(): string[] {
    const slowest = this.#durations
      .toSorted((a, b) => b.ms - a.ms)
      .slice(0, SLOWEST)
      .map(({ file, ms }) => `${seconds(ms).padStart(8)}  ${file}`);
    return section('Slowest files:', slowest.length > 1 ? slowest : []);
  }

  /** The sections of skips and failures. */
  summary(): string[] {
    return [
      ...[...this.#skipped].flatMap(([reason, tests]) => section(`Skipped (${reason}):`, tests)),
      ...section('First errors:', this.#failures.slice(0, FAILURES_SHOWN).flat()),
      ...section('Failed:', [...this.#failedFiles]),
    ];
  }
}

export const section = (title: string, lines: readonly string[]): string[] =>
  lines.length === 0 ? [] : ['', title, ...lines.map((line) => `  ${line}`)];
