/** Runs a POSIX shell script on another host. */
import { Readable } from 'node:stream';
import { ClientError } from '../../../shared/client/errors.ts';
import type { SshAddress } from './address.ts';
import { lastLines, sshFailure } from './failures.ts';
import { logIn } from './login.ts';
import { openSession } from './session.ts';

const MARKER = 'skein-script-output';
const OUTPUT_BYTES_MAX = 1 << 20;
const ERROR_LINES = 8;

/** sudo's PATH lacks some of these on some distributions. */
const PREAMBLE = `set -e
export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin"
SSH_CONNECTION=$1
echo ${MARKER}`;
const AS_USER = 'exec sh -c "$script" sh "$SSH_CONNECTION"';
const AS_ROOT = `[ "$(id -u)" = 0 ] || exec sudo -n sh -c "$script" sh "$SSH_CONNECTION"; ${AS_USER}`;

/** Starts a line of a script's output that is reported at once. */
export const PROGRESS = 'progress=';

/** Login shells disagree about line breaks, backslashes and `!` in quotes, and csh limits the length of a word (SSH5). */
function commandLine(script: string, asRoot: boolean): string {
  const encoded = Buffer.from(`${PREAMBLE}\n${script}`).toString('base64');
  const run = `script=$(printf %s "$@" | base64 -d) || exit; ${asRoot ? AS_ROOT : AS_USER}`;
  return `sh -c '${run}' sh${encoded.replaceAll(/.{1,1000}/g, " '$&'")}`;
}

export type ScriptOptions = {
  /** Completes "cannot ... on HOST". */
  readonly action: string;
  readonly asRoot: boolean;
  /** Standard input. Secrets go here, because other users of both hosts can see the script. */
  readonly input?: string | (() => Readable) | undefined;
  /** Receives the lines that start with `PROGRESS`. */
  readonly report?: ((line: string) => void) | undefined;
};

/**
 * Returns the script's standard output. The script stops at the first command that fails.
 *
 * @throws ClientError with the end of its standard error
 */
export async function runScript(
  address: SshAddress,
  script: string,
  { action, asRoot, input = '', report }: ScriptOptions,
): Promise<string> {
  const failure = (...lines: readonly string[]): ClientError => {
    const heading = `cannot ${action} on ${address.text}:`;
    return new ClientError(
      'failed',
      lines.length === 1 ? `${heading} ${lines.join('')}` : [heading, ...lines],
    );
  };
  const { connectSeconds, failure: refused } = await logIn(address);
  if (refused !== undefined) throw failure(sshFailure(address, refused) ?? refused.stderr);
  const command = commandLine(script, asRoot);
  const { stream, exited, close } = openSession(address, { command, connectSeconds });
  // Even an empty write fails once ssh has ended, and that discards its unread output.
  const source = typeof input === 'string' ? Readable.from(input || []) : input();
  let printed = '';
  let unfinished = '';
  stream.setEncoding('utf8').on('data', (text: string) => {
    if (stream.bytesRead > OUTPUT_BYTES_MAX) return close();
    printed += text;
    const lines = (unfinished + text).split('\n');
    unfinished = lines.pop() ?? '';
    for (const line of lines) if (line.startsWith(PROGRESS)) report?.(line.slice(PROGRESS.length));
  });
  const closed = new Promise((resolve) => void stream.once('close', resolve));
  // The script then sees a short input, which its checksum reveals.
  source.once('error', () => stream.end()).pipe(stream);
  const [exit] = await Promise.all([exited, closed]);
  source.destroy();

  if (stream.bytesRead > OUTPUT_BYTES_MAX) throw failure('the host printed more than 1 MiB');
  const ofSsh = sshFailure(address, exit);
  if (ofSsh !== undefined) throw failure(ofSsh);
  const [, output] = printed.split(`${MARKER}\n`);
  if (exit.code === 0 && output !== undefined) return output;
  // The root account of some cloud images only prints which user to log in as.
  const errors = lastLines(exit.stderr || (output === undefined ? printed : ''), ERROR_LINES);
  const ofSudo = errors.findLast((line) => line.includes('sudo'));
  if (output === undefined && asRoot && ofSudo !== undefined) {
    throw failure(`log in as root, or as a user who may run sudo without a password (${ofSudo})`);
  }
  if (exit.code === 0) throw failure('this login may not run shell commands');
  const causes = errors.map((line) => line.replace(/^Error: /, ''));
  throw failure(...(causes.length > 0 ? causes : [`exit code ${exit.code}`]));
}
