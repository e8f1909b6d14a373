/** One outgoing HTTP or HTTPS request on its own connection, with limits on time and size. */
import http from 'node:http';
import https from 'node:https';
import { bytesOf } from './streams.ts';
import { abortable } from '../kit/abortable.ts';

export type HttpRequest = {
  readonly method: 'GET' | 'HEAD' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
};

export type HttpResponse = {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
};

type HttpOptions = {
  readonly signal: AbortSignal;
  /** For the whole request, including the response's body. */
  readonly timeoutMs: number;
  /** For a connection on which nothing arrives. */
  readonly idleMs?: number;
  /** With `unread`, the request ends when the response's headers arrive. */
  readonly bodyBytesMax: number | 'unread';
  /** The variables that name a proxy. */
  readonly proxyEnv: NodeJS.ProcessEnv;
  /** Default: Node's own CAs. */
  readonly tls?: Pick<https.AgentOptions, 'ca' | 'secureContext' | 'rejectUnauthorized'>;
};

export class HttpTimeoutError extends Error {
  override readonly name = 'HttpTimeoutError';
}

export const isLoopback = ({ hostname }: URL): boolean =>
  /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/.test(hostname);

const MIB = 1 << 20;

function tooLarge(bytes: number): string {
  const text = bytes % MIB === 0 ? `is larger than ${bytes / MIB} MiB` : `exceeds ${bytes} bytes`;
  return `the response ${text}`;
}

/** @throws Error with the message if the body exceeds the limit */
export async function readResponse(
  response: http.IncomingMessage,
  bytesMax: number | 'unread',
  message?: string,
): Promise<HttpResponse> {
  const { statusCode: status = 0, headers } = response;
  if (bytesMax === 'unread') return { status, headers, body: Buffer.alloc(0) };
  const body = await bytesOf(response, bytesMax);
  if (body.length > bytesMax) throw new Error(message ?? tooLarge(bytesMax));
  return { status, headers, body };
}

/**
 * Resolves for every status, and follows no redirect.
 * @throws HttpTimeoutError, the signal's reason, or Node's error, whose message may name the host
 */
export async function httpRequest(
  url: URL,
  { method, headers, body }: HttpRequest,
  { signal, timeoutMs, idleMs, bodyBytesMax, proxyEnv, tls }: HttpOptions,
): Promise<HttpResponse> {
  signal.throwIfAborted();
  const client = url.protocol === 'https:' ? https : http;
  // The agent's timeout closes a proxy tunnel that is still being opened, which `destroy` does not reach.
  const agent = new client.Agent({ ...tls, proxyEnv, timeout: idleMs ?? timeoutMs });
  const { promise, resolve, reject } = Promise.withResolvers<HttpResponse>();
  const timer = setTimeout(
    () => reject(new HttpTimeoutError(`no response within ${timeoutMs / 1000} s`)),
    timeoutMs,
  );
  let request: http.ClientRequest | undefined;
  try {
    request = client
      .request(url, { method, headers, agent })
      .on('error', reject)
      .on('response', (response) => void readResponse(response, bodyBytesMax).then(resolve, reject))
      .end(body);
    if (idleMs !== undefined)
      request.on('timeout', () => reject(new HttpTimeoutError(`no data for ${idleMs / 1000} s`)));
    return await abortable(promise, signal);
  } finally {
    clearTimeout(timer);
    request?.destroy();
    agent.destroy();
  }
}
