/** HTTPS requests to an ACME server, with limits on time and size. */
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import { httpRequest, type HttpResponse } from '../../../../shared/host/http.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import manifest from '../../../../../package.json' with { type: 'json' };
import { AcmeError } from './error.ts';
import { oneLine } from './messages.ts';

const LIMITS = { timeoutMs: 30_000, bodyBytesMax: 256 << 10 };

export type Reply = {
  readonly status: number;
  readonly text: string;
  /** Undefined if the body is not JSON. */
  readonly json: unknown;
  readonly nonce: string;
  readonly location: string;
  readonly retryAfterMs: number;
};

export type Send = (method: 'GET' | 'HEAD' | 'POST', url: string, body?: string) => Promise<Reply>;

/** The header has seconds or a date. */
function retryAfterMsOf(header: string, nowMs: number): number {
  const ms = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - nowMs;
  return ms > 0 ? ms : 0;
}

function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function replyOf({ status, headers, body }: HttpResponse, nowMs: () => number): Reply {
  const text = body.toString();
  return {
    status,
    text,
    json: jsonOf(text),
    nonce: String(headers['replay-nonce'] ?? ''),
    location: headers.location ?? '',
    retryAfterMs: retryAfterMsOf(headers['retry-after'] ?? '', nowMs()),
  };
}

function causeOf(error: unknown): string {
  const code = error instanceof Error && 'code' in error ? String(error.code) : '';
  return /SELF_SIGNED|UNABLE_TO_(?:VERIFY|GET_ISSUER)/.test(code)
    ? `its TLS certificate is not trusted (${code}); give its root with "skein cluster update --acme-ca-file FILE"`
    : oneLine(whyOf(error)) || code;
}

/** @param caPem roots to trust besides Node's own; may be empty */
export function transport(caPem: string, nowMs: () => number, stop: AbortSignal): Send {
  const tls: { secureContext?: SecureContext } =
    caPem === ''
      ? {}
      : { secureContext: createSecureContext({ ca: [...getCACertificates(), caPem] }) };
  return async (method, address, body) => {
    const url = URL.parse(address);
    if (url?.protocol !== 'https:') {
      throw new AcmeError(
        `the ACME server named "${oneLine(address)}", which is not an https:// URL`,
      );
    }
    const type = body === undefined ? {} : { 'content-type': 'application/jose+json' };
    const headers = { 'user-agent': `skein/${manifest.version}`, ...type };
    try {
      const options = { ...LIMITS, tls, proxyEnv: process.env, signal: stop };
      return replyOf(await httpRequest(url, { method, headers, body }, options), nowMs);
    } catch (error) {
      stop.throwIfAborted();
      throw new AcmeError(`cannot reach the ACME server ${url.host}: ${causeOf(error)}`);
    }
  };
}
