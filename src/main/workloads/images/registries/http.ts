/** One HTTP request to a registry or its token server, with the proxies and CAs that Docker would use. */
import { glob, readFile } from 'node:fs/promises';
import type { AgentOptions } from 'node:https';
import { join } from 'node:path';
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import {
  type HttpRequest,
  httpRequest,
  type HttpResponse,
  isLoopback,
} from '../../../../shared/host/http.ts';

/** The limit that registries put on a manifest. */
const BODY_BYTES_MAX = 4 << 20;
const CERTIFICATES = '/etc/docker/certs.d';

export type HttpOptions = {
  readonly variables: NodeJS.ProcessEnv;
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
};

async function authoritiesFor({ host }: URL): Promise<string[]> {
  const cwd = join(CERTIFICATES, host);
  const files = await Array.fromAsync(glob('*.crt', { cwd }), (name) =>
    readFile(join(cwd, name), 'utf8'),
  );
  const added = [...getCACertificates('system'), ...files];
  return [...new Set([...getCACertificates('default'), ...added])];
}

/** Parsing the authorities takes tens of milliseconds, so the last result is kept. */
let trusted: { readonly pem: string; readonly context: SecureContext } | undefined;

async function tlsFor(url: URL): Promise<AgentOptions> {
  // Like Docker, which does not verify a registry on the same host.
  if (isLoopback(url)) return { rejectUnauthorized: false };
  const ca = await authoritiesFor(url);
  const pem = ca.join('');
  if (trusted?.pem !== pem) trusted = { pem, context: createSecureContext({ ca }) };
  return { secureContext: trusted.context };
}

export async function send(
  url: URL,
  request: HttpRequest,
  { variables, signal, timeoutMs }: HttpOptions,
): Promise<HttpResponse> {
  const tls = url.protocol === 'https:' ? await tlsFor(url) : {};
  const proxyEnv = isLoopback(url) ? {} : variables;
  const options = { tls, proxyEnv, signal, timeoutMs, bodyBytesMax: BODY_BYTES_MAX };
  return httpRequest(
    url,
    { ...request, headers: { ...request.headers, 'user-agent': 'skein' } },
    options,
  );
}
