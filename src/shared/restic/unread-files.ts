/** Tells the files that an application deleted during a backup from those that could not be read. */
import type { Message } from './output.ts';

/** Runs a command in the backup's directory. */
type Run = (
  command: readonly string[],
) => Promise<{ readonly lines: readonly string[]; readonly messages: readonly string[] }>;

/** The `stat` of uutils appends the error's number. */
const GONE = /: (?:no such file or directory|not a directory)(?: \(os error \d+\))?$/i;
const ITEMS_MAX = 100_000;
/** Paths have up to 4 KiB, and a command line at least 128 KiB. */
const ITEMS_PER_COMMAND = 30;

export class UnreadFiles {
  readonly #startMs: number;
  /** The message for each file whose error does not say that it is gone. */
  readonly #doubtful = new Map<string, string>();
  #loss: string | undefined;

  constructor(startMs: number) {
    this.#startMs = startMs;
  }

  add({ text, item }: Message): void {
    if (GONE.test(text)) return;
    // Restic prints a name that is not UTF-8 with replacement characters, so that file cannot be looked up.
    if (item === undefined || /[\uFFFD\n]/.test(item) || this.#doubtful.size >= ITEMS_MAX)
      this.#loss ??= text;
    else this.#doubtful.set(item, text);
  }

  /**
   * The message for a file that is missing from the backup, although it has existed all the time; undefined if there
   * is none. The error's text is not enough, because restic before 0.17.1 prints none for a deleted directory.
   */
  async firstLoss(run: Run): Promise<string | undefined> {
    if (this.#loss !== undefined) return this.#loss;
    const items = [...this.#doubtful.keys()];
    for (let at = 0; at < items.length; at += ITEMS_PER_COMMAND) {
      const some = items.slice(at, at + ITEMS_PER_COMMAND);
      const { lines, messages } = await run(['stat', '--format=%.3W %n', '--', ...some]);
      const failure = messages.find((text) => !GONE.test(text));
      if (failure !== undefined) return failure;
      for (const line of lines) {
        // A file system without birth times gives 0.
        const [, born = '0', item = ''] = /^(\S+) (.*)$/s.exec(line) ?? [];
        if (!(Number(born) * 1000 >= this.#startMs)) return this.#doubtful.get(item) ?? line;
      }
    }
    return undefined;
  }
}
