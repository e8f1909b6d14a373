/** Signed requests to an ACME directory (RFC 8555), and its renewal information (RFC 9773). */
import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto';
import { calculateJwkThumbprint, FlattenedSign, type JWSHeaderParameters } from 'jose';
import type { ExternalAccount } from '../../../../shared/wire/gen/certificates.ts';
import type { RenewalWindow } from '../core/schedule.ts';
import { AcmeError } from './error.ts';
import { fieldOf, problemText, problemType, requiredText, textOf } from './messages.ts';
import type { Reply, Send } from './transport.ts';

const NONCE_ATTEMPTS = 20;

export const thumbprintOf = (keyPem: string): Promise<string> =>
  calculateJwkThumbprint(createPublicKey(keyPem));

/** An undefined payload is the empty one of a POST-as-GET request. */
const sign = (payload: unknown, header: JWSHeaderParameters, key: KeyObject | Uint8Array) =>
  new FlattenedSign(Buffer.from(payload === undefined ? '' : JSON.stringify(payload)))
    .setProtectedHeader(header)
    .sign(key);

function accepted(reply: Reply): Reply {
  const { status, json, retryAfterMs } = reply;
  if (status >= 200 && status < 300) return reply;
  const text = problemText(json) || `the ACME server responded with HTTP status ${status}`;
  const type = problemType(json);
  const isLimit = status === 429 || status === 503 || type === 'rateLimited';
  throw new AcmeError(text, { type, status, retryAfterMs: isLimit ? retryAfterMs : 0 });
}

function locationOf({ location }: Reply): string {
  if (location === '') throw new AcmeError("the ACME server's response has no Location header");
  return location;
}

export class AcmeClient {
  readonly #send: Send;
  readonly #directory: unknown;
  readonly #key: KeyObject;
  #nonce = '';
  /** The account's URL. `register` returns it. */
  account = '';

  private constructor(send: Send, directory: unknown, keyPem: string) {
    this.#send = send;
    this.#directory = directory;
    this.#key = createPrivateKey(keyPem);
  }

  static async open(send: Send, url: string, keyPem: string): Promise<AcmeClient> {
    const { json } = accepted(await send('GET', url));
    if (textOf(json, 'newOrder') === '') throw new AcmeError(`${url} is not an ACME directory`);
    return new AcmeClient(send, json, keyPem);
  }

  /** Creates the key's account or finds it, and sets its contact. */
  async register(email: string, external: ExternalAccount | undefined): Promise<string> {
    const url = requiredText(this.#directory, 'newAccount');
    if (
      external === undefined &&
      fieldOf(fieldOf(this.#directory, 'meta'), 'externalAccountRequired') === true
    ) {
      throw new AcmeError(
        'the authority requires an external account; set it with "skein cluster update --acme-eab-file FILE"',
      );
    }
    const jwk = createPublicKey(this.#key).export({ format: 'jwk' });
    const contact = email === '' ? [] : [`mailto:${email}`];
    const externalAccountBinding =
      external && (await sign(jwk, { alg: 'HS256', kid: external.keyId, url }, external.hmacKey));
    const request = { termsOfServiceAgreed: true, contact, externalAccountBinding };
    const reply = await this.#post(url, request, { jwk });
    this.account = locationOf(reply);
    // An existing account ignores the fields of the request.
    if (reply.status === 200) await this.post(this.account, { contact });
    return this.account;
  }

  /** @param replaces the renewal ID of the previous certificate, which exempts the order from rate limits */
  async newOrder(host: string, replaces: string | undefined): Promise<string> {
    const url = requiredText(this.#directory, 'newOrder');
    const identifiers = [{ type: 'dns', value: host }];
    if (replaces !== undefined && textOf(this.#directory, 'renewalInfo') !== '') {
      try {
        return locationOf(await this.post(url, { identifiers, replaces }));
      } catch (error) {
        // An earlier order may already replace the certificate, or another account may own it.
        if (!(error instanceof AcmeError && [400, 403, 404, 409].includes(error.status)))
          throw error;
      }
    }
    return locationOf(await this.post(url, { identifiers }));
  }

  /** Without a payload, it reads the resource. */
  post(url: string, payload?: unknown): Promise<Reply> {
    return this.#post(url, payload, { kid: this.account });
  }

  /** Undefined if the authority suggests none. */
  async renewalWindow(id: string): Promise<RenewalWindow | undefined> {
    const base = textOf(this.#directory, 'renewalInfo');
    if (base === '') return undefined;
    const { json, retryAfterMs } = accepted(
      await this.#send('GET', `${base.replace(/\/$/, '')}/${id}`),
    );
    const window = fieldOf(json, 'suggestedWindow');
    const [startMs, endMs] = [
      Date.parse(textOf(window, 'start')),
      Date.parse(textOf(window, 'end')),
    ];
    if (startMs > 0 && endMs > startMs) return { startMs, endMs, retryAfterMs };
    throw new AcmeError("the ACME server's renewal window is malformed");
  }

  async #post(url: string, payload: unknown, signer: JWSHeaderParameters): Promise<Reply> {
    for (let attempt = 1; ; attempt += 1) {
      const nonce =
        this.#nonce ||
        accepted(await this.#send('HEAD', requiredText(this.#directory, 'newNonce'))).nonce;
      const body = await sign(payload, { alg: 'ES256', ...signer, nonce, url }, this.#key);
      const reply = await this.#send('POST', url, JSON.stringify(body));
      this.#nonce = reply.nonce;
      if (problemType(reply.json) !== 'badNonce' || attempt === NONCE_ATTEMPTS)
        return accepted(reply);
    }
  }
}
