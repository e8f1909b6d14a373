/** One small call to a Docker Engine, for code that does not load dockerode. */
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';

type CallOptions = {
  /** For the whole call, including the response's body. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  readonly method?: 'GET' | 'POST' | 'DELETE';
  readonly headers?: Readonly<Record<string, string>>;
};

/** Resolves for every status. @throws Error with the system's code, or with `ETIMEDOUT` after the timeout */
export async function callEngine(
  socketPath: string,
  path: string,
  { timeoutMs, ...options }: CallOptions,
): Promise<{ readonly status: number; readonly body: string }> {
  // Node would take an empty path as a request for localhost.
  if (socketPath === '') throw new Error('cannot call the Docker Engine: it has no socket');
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  // A new connection each time: an engine that shuts down closes its listener first.
  const call = request({ ...options, socketPath, path, agent: false }, resolve)
    .on('error', reject)
    .end();
  let isLate = false;
  const timer = setTimeout(() => {
    isLate = true;
    call.destroy();
  }, timeoutMs);
  try {
    const response = await promise;
    return { status: response.statusCode ?? 0, body: await text(response) };
  } catch (cause) {
    if (!isLate) throw cause;
    const message = `Docker Engine did not respond within ${timeoutMs / 1000} s`;
    throw Object.assign(new Error(message, { cause }), { code: 'ETIMEDOUT' });
  } finally {
    clearTimeout(timer);
  }
}
