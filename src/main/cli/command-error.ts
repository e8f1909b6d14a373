/** Command errors: a message with the cause and the fix, and an exit code for scripts. */
import { type Message, messageText } from '../../shared/kit/message-lines.ts';
import { ClientError, type ClientErrorCode } from '../../shared/client/errors.ts';
import { whyOf } from '../../shared/kit/why.ts';

/** Exit codes other than 0 (success). */
export const ExitCode = {
  /** The command failed. */
  FAILED: 1,
  /** The command line itself is wrong. */
  USAGE: 2,
  /** The wait timed out before the service converged. */
  TIMEOUT: 3,
  /** The update was paused after failures. */
  PAUSED: 4,
  /** The update was rolled back. */
  ROLLED_BACK: 5,
  /** `skein exec` could not run the command, or lost it. Its other codes are the command's. */
  EXEC_FAILED: 125,
  /** The wait was interrupted; the operation continues in the cluster. */
  INTERRUPTED: 130,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

export class CommandError extends Error {
  override readonly name = 'CommandError';
  readonly exitCode: ExitCode;

  constructor(message: Message, exitCode: ExitCode = ExitCode.FAILED) {
    super(messageText(message));
    this.exitCode = exitCode;
  }

  get lines(): readonly string[] {
    return this.message.split('\n');
  }
}

const EXIT_CODES: Readonly<Partial<Record<ClientErrorCode, ExitCode>>> = {
  timeout: ExitCode.TIMEOUT,
  paused: ExitCode.PAUSED,
  'rolled-back': ExitCode.ROLLED_BACK,
  interrupted: ExitCode.INTERRUPTED,
};

/** Gives an error of the client library its exit code. Undefined for errors of other kinds. */
export function asCommandError(error: unknown): CommandError | undefined {
  if (error instanceof CommandError) return error;
  return error instanceof ClientError
    ? new CommandError(error.message.split('\n'), EXIT_CODES[error.code])
    : undefined;
}

/** Several failures as one error, with the first one's exit code. `main` prints the first `Error:`. */
export function combined(failures: readonly CommandError[]): CommandError {
  const text = failures.map(({ message }) => message).join('\nError: ');
  return new CommandError(text.split('\n'), failures[0]?.exitCode);
}

/** Runs `read`, and reports its failure as `cannot read WHAT: cause`. */
export function reading<T>(what: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new CommandError(`cannot read ${what}: ${whyOf(error)}`);
  }
}
