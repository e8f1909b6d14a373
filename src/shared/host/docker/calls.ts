/** Calls to Docker Engine, with its errors translated to task errors. */
import type { Cancellation } from '../tasks/cancellation.ts';
import { CancelledError, FatalError, TemporaryError } from '../tasks/errors.ts';

/** An error response from the engine. */
export class EngineError extends FatalError {
  readonly statusCode: number;

  constructor(message: string, statusCode: number) {
    super(message);
    this.statusCode = statusCode;
  }
}

/** Connection errors: the engine is unreachable, perhaps temporarily. */
const AWAY = new Set([
  'ECONNREFUSED',
  'ECONNRESET',
  'ENOENT',
  'EPIPE',
  'ETIMEDOUT',
  'EAGAIN',
  'ERR_STREAM_PREMATURE_CLOSE',
]);

/** What iptables and nft print when one of the engine's own chains is missing. */
const MISSING_CHAIN =
  /ip6?tables failed.* DOCKER.*(?:No chain\/target|does not exist|Couldn't load target|No such file)|No such file.* docker-bridges /s;
const LOST_RULES =
  "Docker's firewall rules are missing, as after a firewall reload; restart Docker on that host";

/** @throws CancelledError; TemporaryError if the engine is unreachable; EngineError for an error response */
export async function call<T>(make: () => Promise<T>, cancellation?: Cancellation): Promise<T> {
  const cancelled = (): boolean => cancellation?.cancelled ?? false;
  if (cancelled()) throw new CancelledError();
  try {
    return await make();
  } catch (error) {
    if (cancelled()) throw new CancelledError();
    throw engineError(error);
  }
}

/** Like `call`, but undefined if the object does not exist. */
export async function callOptional<T>(
  make: () => Promise<T>,
  cancellation?: Cancellation,
): Promise<T | undefined> {
  return ignoring([404], call(make, cancellation));
}

/** Undefined if the engine responds with one of these status codes. */
export async function ignoring<T>(
  codes: readonly number[],
  awaited: Promise<T>,
): Promise<T | undefined> {
  try {
    return await awaited;
  } catch (error) {
    if (error instanceof EngineError && codes.includes(error.statusCode)) return undefined;
    throw error;
  }
}

/** The error of a failed mount quotes the volume's options, in which the engine masks only `password`. */
const withoutMountOptions = (text: string): string =>
  text.replace(/(\bmount .*?, data: )(.*)(?=: )/s, (_all, head: string, options: string) => {
    const server = /(?<=^|,)addr=[\w.:-]+/.exec(options)?.[0];
    return `${head}${server === undefined ? '' : `${server},`}********`;
  });

export function engineError(error: unknown): unknown {
  if (!(error instanceof Error)) return new FatalError(String(error));
  const { code, statusCode } = fields(error);
  if (statusCode !== undefined) {
    const text = withoutMountOptions(
      error.message.replace(/^\(HTTP code \d+\) [^-]*- /, '').trim(),
    );
    if (MISSING_CHAIN.test(text)) return new EngineError(`${LOST_RULES} (${text})`, statusCode);
    return /removal of container \w+ is already in progress/.test(text)
      ? new TemporaryError(text)
      : new EngineError(text, statusCode);
  }
  if ((code !== undefined && AWAY.has(code)) || error.message === 'socket hang up') {
    return new TemporaryError(`Cannot connect to the Docker Engine: ${error.message}`, {
      cause: error,
    });
  }
  // Node's own message for an expired signal is only "The operation was aborted".
  if ([error, error.cause].some((each) => each instanceof Error && each.name === 'TimeoutError'))
    return new Error('Docker Engine did not respond in time', { cause: error });
  return error;
}

function fields(error: Error): {
  readonly code: string | undefined;
  readonly statusCode: number | undefined;
} {
  const code = 'code' in error && typeof error.code === 'string' ? error.code : undefined;
  const statusCode =
    'statusCode' in error && typeof error.statusCode === 'number' ? error.statusCode : undefined;
  return { code, statusCode };
}
