/** Runs an external program to completion, with a timeout or an abort signal. */
import { spawn, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { linesOf } from './streams.ts';
import { whyOf } from '../kit/why.ts';
import { withOomScore } from './oom-score.ts';

const OUTPUT_BYTES_MAX = 256 << 20;

type SyncOptions = {
  /** After this time the program is killed with SIGKILL. */
  readonly timeoutMs: number;
  readonly input?: string;
  /** Default: the variables of this process. */
  readonly env?: Readonly<Record<string, string | undefined>>;
};

type RunOptions = SyncOptions & {
  readonly cwd?: string;
  /** Runs the program as this user, without supplementary groups. It needs root. */
  readonly user?: { readonly uid: number; readonly gid: number };
  readonly signal?: AbortSignal;
  /** For standard output and standard error together. Default: 256 MiB. */
  readonly outputBytesMax?: number;
  /** The OOM killer treats the program like a task. For an operator's program, or one that may need much memory. */
  readonly isUnprotected?: boolean;
};

/** `exit`: the program ended by itself, or by another process's signal. `other`: it cannot be started, or prints too much. */
type Failure = 'missing' | 'timeout' | 'exit' | 'other';
type Result = {
  readonly exitCode?: number | null;
  readonly stdout?: string;
  readonly stderr?: string;
};

/** The message is the program's standard error if it ended by itself and printed any. */
export class RunError extends Error {
  override readonly name = 'RunError';
  readonly failure: Failure;
  readonly exitCode: number | undefined;
  readonly stderr: string;
  readonly #stdout: string;

  constructor(failure: Failure, message: string, result: Result = {}) {
    super(message);
    this.failure = failure;
    this.exitCode = result.exitCode ?? undefined;
    this.stderr = result.stderr?.trim() ?? '';
    this.#stdout = result.stdout ?? '';
  }

  /** A getter, so that a logged error does not contain the output, which may be a secret. */
  get stdout(): string {
    return this.#stdout;
  }
}

const timeoutError = (program: string, ms: number): RunError =>
  new RunError('timeout', `${program} did not finish within ${ms / 1000} s`);

const startError = (program: string, error: NodeJS.ErrnoException): RunError =>
  error.code === 'ENOENT'
    ? new RunError('missing', `${program} is not installed`)
    : new RunError('other', `cannot run ${program}: ${whyOf(error)}`);

function exitError(program: string, signal: string | null, result: Result): RunError {
  const message = `${program} failed with ${signal ?? `exit code ${result.exitCode}`}`;
  return new RunError('exit', result.stderr?.trim() || message, result);
}

/**
 * Resolves with the standard output. It does not wait for a program that it kills, which may hang in the kernel.
 * @throws RunError, or the signal's reason
 */
export async function run(
  program: string,
  args: readonly string[],
  options: RunOptions,
): Promise<string> {
  const { timeoutMs, input, env, cwd, signal, outputBytesMax = OUTPUT_BYTES_MAX } = options;
  signal?.throwIfAborted();
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const [file, words] =
    options.isUnprotected === true ? withOomScore([program, ...args], options) : [program, args];
  // In a process group of its own, so that the children of a wrapper script can be killed too.
  const { uid, gid } = options.user ?? {};
  const child = spawn(file, words, { env, cwd, uid, gid, detached: true });
  child.on('error', (error) => reject(startError(program, error)));
  // It has not started, and may have no streams.
  const { pid } = child;
  if (pid === undefined) return promise;
  const stop = (reason: unknown): void => {
    reject(reason);
    try {
      process.kill(-pid, 'SIGKILL');
    } catch {
      // The group has just ended, or belongs to another user. The caller gets `reason` either way.
    }
    for (const stream of child.stdio) stream?.destroy();
    child.unref();
  };
  const output = { stdout: '', stderr: '' };
  let bytes = 0;
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (text: string) => {
      bytes += Buffer.byteLength(text);
      if (bytes <= outputBytesMax) output[name] += text;
      else stop(new RunError('other', `${program} printed more than ${outputBytesMax} bytes`));
    });
  }
  child.once('close', (exitCode, name) =>
    exitCode === 0
      ? resolve(output.stdout)
      : reject(exitError(program, name, { exitCode, ...output })),
  );
  // The exit code reports why a program did not read its input.
  child.stdin.on('error', () => undefined).end(input);
  const timer = setTimeout(() => stop(timeoutError(program, timeoutMs)), timeoutMs);
  const abort = (): void => stop(signal?.reason);
  signal?.addEventListener('abort', abort);
  return promise.finally(() => {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
  });
}

/** Returns the standard output or the error. It blocks the thread, so it is only for the CLI. */
export function runSync(
  program: string,
  args: readonly string[],
  { timeoutMs, ...options }: SyncOptions,
): string | RunError {
  const limits = {
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
    maxBuffer: OUTPUT_BYTES_MAX,
  } as const;
  const { error, status, signal, stdout, stderr } = spawnSync(program, args, {
    ...options,
    ...limits,
    encoding: 'utf8',
  });
  if (error === undefined)
    return status === 0 ? stdout : exitError(program, signal, { exitCode: status, stdout, stderr });
  const isLate = 'code' in error && error.code === 'ETIMEDOUT';
  return isLate ? timeoutError(program, timeoutMs) : startError(program, error);
}

type LineOptions = {
  readonly env: Record<string, string | undefined>;
  readonly cwd?: string | undefined;
  readonly signal: AbortSignal;
  readonly onOutput: (line: string) => void;
  readonly onError: (line: string) => void;
  /** Is called every second with the bytes that the program has written, if the kernel counts them. */
  readonly onWritten?: ((bytes: number) => void) | undefined;
};

/** After SIGINT restic removes its lock, unless the storage does not respond. */
const KILL_AFTER_MS = 5000;
const WRITTEN_POLL_MS = 1000;

function reportWritten(pid: number | undefined, onWritten: (bytes: number) => void): void {
  let counters: string;
  try {
    counters = readFileSync(`/proc/${pid}/io`, 'utf8');
  } catch {
    // The program has just ended, or the kernel keeps no such counters.
    return;
  }
  onWritten(Number(/^wchar: (\d+)/m.exec(counters)?.[1] ?? 0));
}

async function readLines(output: Readable, onLine: (line: string) => void): Promise<void> {
  for await (const line of linesOf(output)) onLine(line);
}

/**
 * For restic, whose transfers have no fixed duration: the caller aborts when it stops printing.
 * Resolves with the exit code, or with the name of the signal that killed the program.
 * @throws the signal's reason, once the program has ended or been killed
 */
export async function runByLines(
  [program = '', ...args]: readonly string[],
  { env, cwd = '/', signal, onOutput, onError, onWritten }: LineOptions,
): Promise<number | string> {
  signal.throwIfAborted();
  const child = spawn(...withOomScore([program, ...args], { env, cwd }), { env, cwd });
  const ended = Promise.withResolvers<number | string>();
  // A process that waits for a dead NFS server may never end.
  const killed = Promise.withResolvers<never>();
  let timer: ReturnType<typeof setTimeout> | undefined;
  const stop = (): void => {
    child.kill('SIGINT');
    timer = setTimeout(() => {
      child.kill('SIGKILL');
      killed.reject(signal.reason);
    }, KILL_AFTER_MS);
  };
  signal.addEventListener('abort', stop);
  child.once('error', (cause) =>
    ended.reject(new Error(`cannot run ${program}: ${whyOf(cause)}`, { cause })),
  );
  child.once('close', (code, name) => ended.resolve(code ?? name ?? 'a signal'));
  const poll = onWritten && setInterval(() => reportWritten(child.pid, onWritten), WRITTEN_POLL_MS);
  try {
    const reads = [readLines(child.stdout, onOutput), readLines(child.stderr, onError)];
    const [exit] = await Promise.race([Promise.all([ended.promise, ...reads]), killed.promise]);
    signal.throwIfAborted();
    return exit;
  } finally {
    clearInterval(poll);
    clearTimeout(timer);
    signal.removeEventListener('abort', stop);
  }
}
