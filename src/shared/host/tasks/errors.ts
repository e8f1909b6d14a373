/** The errors of operations on tasks. */
import { CAUSE_WORDS } from '../../model/tasks/task-cause.ts';

/** The operation was cancelled, and left the task as it was. */
export class CancelledError extends Error {
  override readonly name = 'CancelledError';

  constructor() {
    super('cancelled');
  }
}

/** A transient failure: the operation should be retried. */
export class TemporaryError extends Error {
  override readonly name = 'TemporaryError';
}

/** The task exited without being stopped. */
export class ExitError extends Error {
  override readonly name = 'ExitError';
  readonly exitCode: number;

  /** @param reason details besides the exit code, such as an out-of-memory kill */
  constructor(exitCode: number, reason = '') {
    super(`${CAUSE_WORDS.nonZeroExit} (${exitCode})${reason === '' ? '' : `: ${reason}`}`);
    this.exitCode = exitCode;
  }
}

/** What Docker Engine records for a container whose exit it has not seen. */
const UNKNOWN_EXIT_CODE = 255;

/** The task ended with its host, its Docker Engine or another container. */
export class InterruptedError extends ExitError {
  readonly by: 'hostRestart' | 'engineRestart' | 'joinedEnded' | 'databaseChanged';

  constructor(by: InterruptedError['by'], exitCode: number = UNKNOWN_EXIT_CODE) {
    super(exitCode);
    this.by = by;
    this.message = CAUSE_WORDS[by];
  }
}

/** The task exited with code 0 before it was healthy: it is complete, and was never RUNNING. */
export class CompletedEarly extends Error {
  override readonly name = 'CompletedEarly';

  constructor() {
    super('task: exited before it was healthy');
  }
}

/** The task has not become healthy in time, and counts as RUNNING with this message as its error. */
export class StartedUnhealthy extends Error {
  override readonly name = 'StartedUnhealthy';
}

/** A permanent failure. The message is shown to the user. */
export class FatalError extends Error {
  override readonly name = 'FatalError';
  readonly exitCode: number | undefined;

  constructor(message: string, options: ErrorOptions & { readonly exitCode?: number } = {}) {
    super(message, options);
    this.exitCode = options.exitCode;
  }
}
