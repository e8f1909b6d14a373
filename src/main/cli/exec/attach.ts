/** What `exec` and `run` have in common: their flags, and the connection of this terminal to a command. */
import { spawnSync } from 'node:child_process';
import { StringDecoder } from 'node:string_decoder';
import { Flags, type Interfaces } from '@oclif/core';
import type { ExecOptions } from '../../../shared/client/access.ts';
import type { TerminalSize } from '../../../shared/wire/gen/access.ts';
import { splitAtArgument } from '../flags/arguments.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { redirectedInput, withPipeNotes } from './redirected-input.ts';
import { passThrough, type Terminal } from '../terminal/terminal.ts';
import { textOrJson } from './task-target.ts';

/** As a shell reports a command that SIGPIPE ended. */
const BROKEN_PIPE = 141;

const terminalSize = (): TerminalSize => ({
  columns: process.stdout.columns || 80,
  rows: process.stdout.rows || 24,
});

/** Passes every key to the task, Ctrl-C included, until it is disposed of. */
function rawMode(): Disposable {
  process.stdin.setRawMode(true);
  // Node's raw mode still turns LF into CR LF, which misplaces the cursor of full-screen programs.
  spawnSync('stty', ['-opost'], { stdio: ['inherit', 'ignore', 'ignore'], timeout: 10_000 });
  return { [Symbol.dispose]: () => void process.stdin.setRawMode(false) };
}

/** A KEY without a value takes it from this environment, and is left out if that has none. */
const withValues = (env: readonly string[]): string[] =>
  env.flatMap((entry) => {
    if (entry.includes('=')) return entry;
    return process.env[entry] === undefined ? [] : `${entry}=${process.env[entry]}`;
  });

export const commandFlags = {
  interactive: Flags.boolean({
    char: 'i',
    description: 'Pass standard input to the command, also if the calling script reads it too',
  }),
  tty: Flags.boolean({ char: 't', description: 'Allocate a terminal', exclusive: ['no-tty'] }),
  'no-tty': Flags.boolean({
    char: 'T',
    description: 'Do not allocate a terminal, even when run in one',
  }),
  user: Flags.string({ char: 'u', description: "USER[:GROUP] to run as, instead of the task's" }),
  workdir: Flags.string({ char: 'w', description: 'Working directory of the command' }),
  env: Flags.string({
    char: 'e',
    description: 'Set a variable as KEY=VALUE, or pass on KEY; repeatable',
    multiple: true,
    multipleNonGreedy: true,
    default: [],
  }),
  format: textOrJson,
};

type CommandFlags = Interfaces.InferredFlags<typeof commandFlags>;

/** Flags may come before and after the target. Everything from the command on belongs to the command. */
export function splitCommand(
  argv: readonly string[],
  known: Parameters<typeof splitAtArgument>[1],
) {
  const {
    own,
    words: [target, ...rest],
  } = splitAtArgument(argv, known);
  const { own: later, words: command } = splitAtArgument(rest, known);
  return { own: [...own, ...later], target, command };
}

export const settingsOf = ({ env, user = '', workdir = '' }: CommandFlags) => ({
  env: withValues(env),
  user,
  workingDir: workdir,
});

type Mode = { readonly stdin: ExecOptions['stdin']; readonly tty: boolean; readonly json: boolean };

export function modeOf(
  flags: CommandFlags & { readonly detach?: boolean },
  terminal: Terminal,
): Mode {
  const json = flags.format === 'json';
  const input = redirectedInput();
  if (flags.detach === true) {
    if (input !== 'none')
      terminal.err('Note: standard input is not passed to the command with --detach\n');
    return { stdin: undefined, tty: false, json };
  }
  if (flags.tty && flags.interactive && !process.stdin.isTTY) {
    throw new CommandError('cannot use -it: standard input is not a terminal; omit -t');
  }
  const isAuto = process.stdin.isTTY && process.stdout.isTTY && !flags['no-tty'] && !json;
  // A terminal in the task would change the bytes.
  const isPassed =
    flags.interactive || isAuto || ((input === 'file' || input === 'pipe') && !flags.tty);
  if (!isPassed && input !== 'none')
    terminal.err('Note: standard input is not passed to the command without -i\n');
  const stdin =
    input === 'pipe' && !flags.interactive ? withPipeNotes(process.stdin, terminal) : process.stdin;
  return { stdin: isPassed ? stdin : undefined, tty: flags.tty || isAuto, json };
}

/** Exits with the command's code, or with 125 for any error. */
export async function exitWith(exitCode: Promise<number>): Promise<void> {
  try {
    process.exitCode = await exitCode;
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    throw new CommandError(error.message.split('\n'), ExitCode.EXEC_FAILED);
  }
}

type Streams = Omit<ExecOptions, 'command'> & { readonly signal: AbortSignal };

/** Calls `use` with this process's input and output, and returns its exit code. */
export async function attached(
  terminal: Terminal,
  mode: Mode,
  use: (streams: Streams) => Promise<number>,
): Promise<number> {
  using undo = new DisposableStack();
  if (mode.stdin) undo.defer(() => void process.stdin.destroy());
  const outputClosed = new AbortController();
  process.stdout.once('error', () => outputClosed.abort());
  try {
    return await use({
      stdin: mode.stdin,
      terminal: mode.tty ? terminalSize() : undefined,
      signal: outputClosed.signal,
      onOutput: writerOf(terminal, mode),
      onStart: (resize) => {
        if (mode.stdin && mode.tty) undo.use(rawMode());
        if (mode.tty) process.stdout.on('resize', () => resize(terminalSize()));
      },
    });
  } catch (error) {
    if (outputClosed.signal.aborted) return BROKEN_PIPE;
    throw error;
  }
}

/** Only a command with a terminal may send escape sequences to this one. */
function writerOf(terminal: Terminal, { tty, json }: Mode): ExecOptions['onOutput'] {
  const decoders = { stdout: new StringDecoder(), stderr: new StringDecoder() };
  return (stream, data) => {
    if (json) {
      const line = JSON.stringify({ stream, data: decoders[stream].write(data) });
      return terminal.pour('out', Buffer.from(`${line}\n`));
    }
    if (tty) return passThrough(data);
    const bytes = process[stream].isTTY
      ? Buffer.from(decoders[stream].write(data))
      : Buffer.from(data.buffer, data.byteOffset, data.length);
    return terminal.pour(stream === 'stdout' ? 'out' : 'err', bytes);
  };
}
