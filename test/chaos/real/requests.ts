/** Timed requests, for the clients outside the cluster and the probes in it. */
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { text } from 'node:stream/consumers';
import { type Path, REQUEST_TIMEOUT_MS, type Sample } from './observations.ts';

/** Uses a new connection, with TLS if there is a `servername`. */
export function openRequest(options: RequestOptions, timeoutMs: number): Promise<IncomingMessage> {
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const request = options.servername === undefined ? httpRequest : httpsRequest;
  request({ ...options, agent: false, signal: AbortSignal.timeout(timeoutMs) }, resolve)
    .on('error', reject)
    .end();
  return promise;
}

/** @throws Error unless the status is 200 */
export async function requestJson<Body>(
  options: RequestOptions,
  timeoutMs = REQUEST_TIMEOUT_MS,
): Promise<Body> {
  const response = await openRequest(options, timeoutMs);
  const content = await text(response);
  if (response.statusCode !== 200)
    throw new Error(`${response.statusCode} ${content.trim().slice(0, 200)}`);
  const body: Body = JSON.parse(content);
  return body;
}

export async function takeSample(
  host: string,
  path: Path,
  send: () => Promise<unknown>,
): Promise<Sample> {
  const startMs = Date.now();
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(() => late.reject(new Error('no response in time')), REQUEST_TIMEOUT_MS);
  try {
    await Promise.race([send(), late.promise]);
    return { host, path, startMs, endMs: Date.now() };
  } catch (error) {
    return { host, path, startMs, endMs: Date.now(), error: String(error) };
  } finally {
    clearTimeout(timer);
  }
}
