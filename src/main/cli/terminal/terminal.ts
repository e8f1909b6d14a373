/**
 * Where a command writes, and what that place can show. All output goes through here, so that no other
 * module has to escape text for the terminal. Standard output in a pipe or file is written unchanged.
 */
import { createInterface } from 'node:readline/promises';
import { bytesOf } from '../../../shared/host/streams.ts';
import { harmless } from './terminal-text.ts';

export type Terminal = {
  /** Results: what a script reads. */
  readonly out: (text: string) => void;
  /** Everything else: progress, warnings. Control characters, except for colours, are shown as text. */
  readonly err: (text: string) => void;
  /** Erases so many lines that `err` has written last, and writes the text in their place. */
  readonly redraw: (lines: number, text: string) => void;
  /**
   * Lines that others wrote: the same bytes in a pipe, harmless ones on a terminal. Resolves when there is room
   * for more.
   */
  readonly pour: (to: 'out' | 'err', line: Buffer) => Promise<void>;
  /** Progress may be redrawn in place. */
  readonly live: boolean;
  readonly color: boolean;
  /** Width of the table that results may take; undefined when nobody looks. */
  readonly columns: number | undefined;
  /** Width of what progress is drawn on, at this moment. */
  readonly progressColumns: number | undefined;
  /** Text from standard input, to its end, or until there are more than `maxBytes`. */
  readonly read: (maxBytes?: number) => Promise<Buffer>;
};

async function pour(to: 'out' | 'err', line: Buffer): Promise<void> {
  const stream = to === 'out' ? process.stdout : process.stderr;
  if (stream.write(stream.isTTY ? harmless(line.toString()) : line) || stream.destroyed) return;
  await new Promise<void>((resolve) => {
    const done = (): void => {
      for (const event of ['drain', 'error', 'close']) stream.off(event, done);
      resolve();
    };
    for (const event of ['drain', 'error', 'close']) stream.on(event, done);
  });
}

/** Writes bytes unescaped, for a command that the user has given this terminal to. Resolves when they are written. */
export const passThrough = (data: Uint8Array): Promise<void> =>
  new Promise((resolve) => void process.stdout.write(data, () => resolve()));

/** Like `pour`, but rejects if the write fails, as on a full disk. */
export function writeData(data: Uint8Array, to: 'out' | 'err' = 'out'): Promise<void> {
  const stream = to === 'out' ? process.stdout : process.stderr;
  if (stream.isTTY) return pour(to, Buffer.from(data));
  return new Promise((resolve, reject) => {
    stream.write(data, (error) => (error ? reject(error) : resolve()));
  });
}

/** Switches the terminal's "bracketed paste" on or off. */
export const markPastes = (isOn: boolean): void =>
  void process.stderr.write(isOn ? '\u001B[?2004h' : '\u001B[?2004l');

/** Moves the cursor up by so many lines, and clears the screen from there. */
export const erase = (lines: number): string => (lines === 0 ? '' : `\u001B[${lines}A\u001B[0J`);

/** A terminal whose size was never set, such as a serial console, reports 0 columns. */
const widthOf = ({ isTTY, columns }: NodeJS.WriteStream): number | undefined =>
  isTTY && columns > 0 ? columns : undefined;

/** This process's own; colours only on a terminal, and never when NO_COLOR is set (https://no-color.org). */
export function processTerminal(): Terminal {
  const noColor = (process.env['NO_COLOR'] ?? '') !== '';
  return {
    out: (text) => void process.stdout.write(process.stdout.isTTY ? harmless(text) : text),
    err: (text) => void process.stderr.write(harmless(text)),
    redraw: (lines, text) => void process.stderr.write(`${erase(lines)}${harmless(text)}`),
    pour,
    live: process.stderr.isTTY && process.env['TERM'] !== 'dumb',
    color: process.stderr.isTTY && !noColor && process.env['TERM'] !== 'dumb',
    columns: widthOf(process.stdout),
    get progressColumns() {
      return widthOf(process.stderr);
    },
    read: (maxBytes) => bytesOf(process.stdin, maxBytes),
  };
}

/** Asks on the terminal and returns the answer, which is empty after Ctrl-C or Ctrl-D. */
export async function ask(question: string, signal?: AbortSignal): Promise<string> {
  using lines = createInterface({ input: process.stdin, output: process.stderr });
  const closed = new Promise<string>((resolve) => void lines.once('close', () => resolve('')));
  // Readline takes Ctrl-C as a key. A caller with a signal handles it as it does elsewhere.
  if (signal !== undefined) lines.once('SIGINT', () => process.kill(process.pid, 'SIGINT'));
  return await Promise.race([
    lines.question(harmless(question), { signal }).catch(() => ''),
    closed,
  ]);
}

const CODES = { red: 31, green: 32, yellow: 33, cyan: 36, dim: 2, bold: 1 } as const;

/** The text in a colour, where there are colours. */
export function paint(
  terminal: Pick<Terminal, 'color'>,
  color: keyof typeof CODES,
  text: string,
): string {
  return terminal.color ? `\u001B[${CODES[color]}m${text}\u001B[0m` : text;
}
