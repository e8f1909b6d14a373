/** The ways in which an operation on a task fails. */

/** The operation was cancelled, and left the task as it was. */
export class CancelledError extends Error {
  override readonly name = 'CancelledError';

  constructor() {
    super('cancelled');
  }
}

/** May pass by itself: the operation is to be tried again. */
export class TemporaryError extends Error {
  override readonly name = 'TemporaryError';
}

/** The task ended by itself. */
export class ExitError extends Error {
  override readonly name = 'ExitError';
  readonly exitCode: number;

  /** @param reason what is known besides the code, e.g. that memory ran out */
  constructor(exitCode: number, reason = '') {
    super(`task: non-zero exit (${exitCode})${reason === '' ? '' : `: ${reason}`}`);
    this.exitCode = exitCode;
  }
}

/** The task exited with code 0 before it was healthy: it is complete, and was never RUNNING. */
export class CompletedEarly extends Error {
  override readonly name = 'CompletedEarly';

  constructor() {
    super('task: exited before it was healthy');
  }
}

/** Cannot succeed; the message is for the task's owner. */
export class FatalError extends Error {
  override readonly name = 'FatalError';
  readonly exitCode: number | undefined;

  constructor(message: string, options: ErrorOptions & { readonly exitCode?: number } = {}) {
    super(message, options);
    this.exitCode = options.exitCode;
  }
}
