/** The command line from outside: arguments in, exit code out. Errors are one line on stderr. */
import { Config, Errors, run } from '@oclif/core';
import { escapeNewlines } from '../../shared/kit/message-lines.ts';
import { asCommandError } from '../cli/command-error.ts';
import { processTerminal } from '../cli/terminal/terminal.ts';
import { showSshMessagesWith } from '../cluster/ssh/messages.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { configuration, isHelpAsked } from './configuration.ts';
import { commandWords } from './typed-words.ts';

/** What a failed command prints, and its exit code. */
function describe(
  error: unknown,
  argv: readonly string[],
): { readonly text: string; readonly code: number } {
  const known = asCommandError(error);
  if (known !== undefined) return { text: known.message, code: known.exitCode };

  if (error instanceof Errors.CLIError) {
    const text = withEscapedWords(error.message.replace(NOTE, ''), argv);
    return { text, code: error.oclif.exit ?? 2 };
  }
  return { text: escapeNewlines(error instanceof Error ? error.message : String(error)), code: 1 };
}

/** oclif's messages have several lines, so only the newlines of the words that they quote are escaped. */
function withEscapedWords(message: string, argv: readonly string[]): string {
  return argv
    .map((word) => word.replace(/^--[\w-]+=/, ''))
    .filter((word) => word.includes('\n'))
    .reduce((text, word) => text.replaceAll(word, () => escapeNewlines(word)), message);
}

/**
 * Who reads our output may stop reading, as `head` does: that is no failure of ours. A full disk is one, and
 * nobody shall take half a list for a whole one.
 */
function watchOutput(): void {
  for (const stream of [process.stdout, process.stderr]) {
    // oclif's own ends the process with a trace of its calls.
    stream.removeAllListeners('error');
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EPIPE') return;
      process.exitCode = 1;
      if (stream !== process.stderr) {
        processTerminal().err(`Error: cannot write the output: ${whyOf(error)}\n`);
      }
    });
  }
}

/** What oclif adds about flags that take many words; ours take one each. */
const NOTE = /\n\nNote: [^]*?arguments\.(?=\n|$)/;

/** Runs the command that `argv` names; gives the exit code. */
export async function main(argv: string[]): Promise<number> {
  showSshMessagesWith((text) => processTerminal().err(text));
  try {
    const words = commandWords(argv);
    const options = await configuration(words);
    watchOutput();
    if (isHelpAsked(words)) {
      // oclif's `helpClass` setting names a file to load, which the single executable does not have.
      const { GroupedHelp } = await import('../cli/root-help.ts');
      await new GroupedHelp(await Config.load(options)).showHelp([...words]);
    } else await run([...words], options);
    return typeof process.exitCode === 'number' ? process.exitCode : 0;
  } catch (error) {
    if (error instanceof Errors.ExitError) return error.oclif.exit ?? 0;
    const { text, code } = describe(error, argv);
    if (text !== '') processTerminal().err(`Error: ${text}\n`);
    if (process.env['SKEIN_DEBUG'] !== undefined && error instanceof Error) {
      processTerminal().err(`${error.stack}\n`);
    }
    return code;
  }
}
