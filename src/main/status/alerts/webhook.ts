/** Posts a message to an alert's URL. No result contains a part of the URL or of the response. */
import { createHmac } from 'node:crypto';
import { httpRequest, HttpTimeoutError } from '../../../shared/host/http.ts';
import { isAlertType } from '../../../shared/model/monitoring/alerts.ts';
import type { AlertMessage, StoredAlert } from '../../../shared/wire/gen/alerts.ts';
import { type Origin, type Payload, PAYLOADS } from './core/payload.ts';

const TIMEOUT_MS = 10_000;

export type PostOptions = Omit<Origin, 'alert'> & {
  readonly nowMs: number;
  readonly signal: AbortSignal;
  readonly timeoutMs?: number;
  /** The variables that name a proxy. Default: those of the process. */
  readonly proxyEnv?: NodeJS.ProcessEnv;
};

const CAUSES: ReadonlyMap<string, string> = new Map([
  ['ECONNREFUSED', 'the connection was refused'],
  ['ECONNRESET', 'the connection was closed'],
  ['ENOTFOUND', 'the host name was not found'],
  ['EAI_AGAIN', 'the DNS lookup failed'],
  ['EHOSTUNREACH', 'the host is unreachable'],
  ['ENETUNREACH', 'the network is unreachable'],
  ['ERR_PROXY_TUNNEL', 'the proxy did not open a tunnel'],
  ['ERR_PROXY_INVALID_CONFIG', "the manager's proxy variables are invalid"],
]);

/** Only the error's code is used: its message can name the host. */
function causeOf(error: unknown): string {
  const code = error instanceof Error && 'code' in error ? String(error.code) : 'unknown error';
  const isCertificate = /CERT|UNABLE_TO_VERIFY/.test(code);
  const cause = isCertificate ? 'the TLS certificate is not trusted' : 'the request failed';
  return `${CAUSES.get(code) ?? cause} (${code})`;
}

function refusalOf(status: number): string | undefined {
  if (status >= 200 && status < 300) return undefined;
  const redirect = status >= 300 && status < 400 ? '; redirects are not followed' : '';
  return `the webhook responded with HTTP status ${status}${redirect}`;
}

/** The headers of the Standard Webhooks specification. */
function signatureOf(key: Uint8Array, id: string, body: string, nowMs: number): Payload['headers'] {
  const seconds = String(Math.floor(nowMs / 1000));
  const digest = createHmac('sha256', key).update(`${id}.${seconds}.${body}`).digest('base64');
  return { 'webhook-id': id, 'webhook-timestamp': seconds, 'webhook-signature': `v1,${digest}` };
}

/**
 * @returns why the message was not delivered, or undefined if it was
 * @throws the signal's reason
 */
export async function post(
  { alert, url, signingKey }: StoredAlert,
  message: AlertMessage,
  options: PostOptions,
): Promise<string | undefined> {
  if (!isAlertType(alert.type)) return 'this version of Skein does not support its type';
  const { nowMs, signal, timeoutMs = TIMEOUT_MS, proxyEnv = process.env, ...origin } = options;
  const { headers, body } = PAYLOADS[alert.type](message, { ...origin, alert: alert.name });
  const signature = signingKey.length > 0 && signatureOf(signingKey, message.id, body, nowMs);
  try {
    const target = new URL(url);
    // Otherwise Discord reports success for a message that it does not save.
    if (alert.type === 'discord') target.searchParams.set('wait', 'true');
    const { status } = await httpRequest(
      target,
      { method: 'POST', headers: { ...headers, ...signature, 'user-agent': 'skein' }, body },
      { signal, timeoutMs, proxyEnv, bodyBytesMax: 'unread' },
    );
    return refusalOf(status);
  } catch (error) {
    signal.throwIfAborted();
    return error instanceof HttpTimeoutError ? error.message : causeOf(error);
  }
}
