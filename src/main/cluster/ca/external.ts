/**
 * The client for external CAs. It uses cfssl's signing API: JSON over mutual TLS, where the
 * server's certificate must be signed by one of the cluster's roots.
 */
import { once } from 'node:events';
import { type IncomingMessage, request as httpRequest, type RequestOptions } from 'node:http';
import { isIP } from 'node:net';
import tls from 'node:tls';
import * as v from 'valibot';
import { readResponse } from '../../../shared/host/http.ts';
import type { Credentials } from '../rpc/listener.ts';
import { checkServer } from '../rpc/peer-certificate.ts';
import { shownChain } from '../rpc/shown-chain.ts';
import { CertificateError } from '../../base/x509/certificates.ts';
import { parseCertificates } from '../../base/x509/chains.ts';
import type { SigningRequest } from './signing-request.ts';

const TIMEOUT_MS = 5000;
const ANSWER_BYTES_MAX = 256 * 1024;
const PORT = 443;
const OK = 200;

/** No CA could be reached; a retry may succeed. */
export class UnreachedError extends Error {
  override readonly name = 'UnreachedError';
}

/** The external CAs of one root, and the roots for authenticating the connection. */
export type ExternalCaGroup = { readonly urls: readonly string[]; readonly rootPem: string };

export type Authorities = {
  /**
   * Requests a certificate from each CA in order until one signs it.
   *
   * @throws UnreachedError; CertificateError if all refuse
   */
  readonly sign: (request: SigningRequest, at: ExternalCaGroup) => Promise<string>;
  /** Whether a TLS connection to any of the CAs succeeds. */
  readonly isReached: (at: ExternalCaGroup) => Promise<boolean>;
};

/** `credentials` is called for each request, because certificates are renewed. */
export const authoritiesFor = (credentials: () => Credentials): Authorities => ({
  sign: async (request, { urls, rootPem }) => {
    const failures: unknown[] = [];
    for (const url of urls) {
      try {
        return await sign(url, request, { ...credentials(), rootPem });
      } catch (error) {
        failures.push(error);
      }
    }
    const text = failures.map((error) => (error instanceof Error ? error.message : String(error)));
    const isRefused = failures.every((error) => error instanceof CertificateError);
    throw new (isRefused ? CertificateError : UnreachedError)(text.join('; '));
  },
  isReached: async ({ urls, rootPem }) => {
    const attempts = urls.map(async (url) => {
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      (await connect(new URL(url), { ...credentials(), rootPem }, signal)).destroy();
    });
    return Promise.any(attempts).then(
      () => true,
      () => false,
    );
  },
});

/** @throws Error if the server is unreachable or untrusted */
async function connect(
  { hostname, port }: URL,
  { certificatePem, keyPem, rootPem }: Credentials,
  signal: AbortSignal,
): Promise<tls.TLSSocket> {
  const host = hostname.replace(/^\[(.*)\]$/, '$1');
  const socket = tls.connect({
    host,
    port: port === '' ? PORT : Number(port),
    servername: isIP(host) === 0 ? host : '',
    cert: shownChain(certificatePem, rootPem),
    key: keyPem,
    minVersion: 'TLSv1.2',
    ALPNProtocols: ['http/1.1'],
    // `checkServer` verifies the certificate below.
    rejectUnauthorized: false,
    ca: [],
  });
  try {
    await once(socket, 'secureConnect', { signal });
    checkServer(socket, parseCertificates(rootPem), host);
    return socket;
  } catch (error) {
    socket.on('error', () => undefined).destroy();
    throw signal.aborted ? new Error('timed out') : error;
  }
}

const Answer = v.object({
  success: v.boolean(),
  result: v.nullish(v.object({ certificate: v.optional(v.string()) })),
  errors: v.nullish(v.array(v.object({ message: v.optional(v.string(), '') }))),
});

async function sign(
  url: string,
  request: SigningRequest,
  credentials: Credentials,
): Promise<string> {
  const { status, text } = await post(new URL(url), JSON.stringify(request), credentials).catch(
    (error: unknown) => {
      const why = error instanceof Error ? error.message : String(error);
      throw new UnreachedError(`cannot reach the external CA ${url}: ${why}`);
    },
  );
  const answer = v.safeParse(v.pipe(v.string(), v.parseJson(), Answer), text);
  const { success, result, errors } = answer.success ? answer.output : {};
  const reported = errors?.map(({ message }) => message).join(', ') || 'no reason given';
  if (status !== OK || !answer.success) {
    const why = answer.success ? reported : 'not a cfssl response';
    throw new UnreachedError(`the external CA ${url} returned status ${status}: ${why}`);
  }
  if (success === true && result?.certificate !== undefined) return result.certificate;
  throw new CertificateError(`the external CA ${url} refused to sign: ${reported}`);
}

async function post(
  url: URL,
  body: string,
  credentials: Credentials,
): Promise<{ readonly status: number | undefined; readonly text: string }> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const socket = await connect(url, credentials, signal);
  try {
    const options: RequestOptions = {
      protocol: 'http:', // the socket already provides TLS
      method: 'POST',
      headers: { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) },
      createConnection: () => socket,
      signal,
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      httpRequest(url, options, resolve).on('error', reject).end(body);
    });
    const read = await readResponse(response, ANSWER_BYTES_MAX, 'the response is too large');
    return { status: read.status, text: read.body.toString() };
  } finally {
    socket.destroy();
  }
}
