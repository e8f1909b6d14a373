/** Checks whether a Docker Engine responds on its socket. */
import { callEngine } from '../../shared/host/engine-call.ts';
import { FORWARDED_HEADER, LOOP_STATUS } from '../../shared/kit/engine-loop.ts';

export type PingFailure = {
  /** The system's error code, `ETIMEDOUT` for a hanging engine, `SKEIN` for a socket of Skein's, or empty for an HTTP error. */
  readonly code: string;
  readonly reason: string;
};

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no socket',
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EACCES: 'permission denied',
  ETIMEDOUT: 'no response',
  SKEIN: 'Skein answers instead of an engine',
};

/** Resolves with undefined if the engine responds in time. Never rejects. */
export async function pingEngine(
  socketPath: string,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<PingFailure | undefined> {
  const failure = (code: string, otherwise: string): PingFailure => ({
    code,
    reason: `${REASONS[code] ?? otherwise} at ${socketPath}`,
  });
  const headers = { [FORWARDED_HEADER]: '1' };
  try {
    const { status } = await callEngine(socketPath, '/_ping', { headers, timeoutMs, signal });
    if (status === 200) return undefined;
    return failure(status === LOOP_STATUS ? 'SKEIN' : '', `HTTP status ${status}`);
  } catch (error) {
    if (!(error instanceof Error)) return failure('', String(error));
    return failure('code' in error ? String(error.code) : '', error.message);
  }
}
