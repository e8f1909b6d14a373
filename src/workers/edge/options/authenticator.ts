/** Basic and forward authentication (OPT1, OPT4). It is loaded with the first request that needs either. */
import { callerOf } from '../../../shared/host/memory-budget.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { REFUSAL_HEADER } from '../../../shared/model/routes/route-options.ts';
import type { EdgeAccess } from '../../../shared/wire/gen/edge.ts';
import { withoutHeaders } from '../core/header-lists.ts';
import { requestHeaders, responseHeaders } from '../core/headers.ts';
import { REFUSALS } from '../core/refusals.ts';
import type { Answer, Authentication } from '../core/router.ts';
import type { ExchangeContext } from '../exchange.ts';
import type { Incoming } from '../incoming.ts';
import { AuthClient, TooManyError } from './auth-client.ts';
import { PasswordQueue, type Verify } from './password-queue.ts';

/** A request that is allowed. */
export type Admission = {
  /** Names and values in turn. They replace the route's reserved headers. */
  readonly identity: readonly string[];
  /** For the client: the authentication service may renew its session. */
  readonly cookies: readonly string[];
};

/** The request has no body, and the rest would let a client describe another request than its own. */
const NOT_ASKED = [
  'host',
  'content-length',
  'expect',
  'te',
  'trailer',
  'x-original-method',
  'x-original-url',
  'x-original-uri',
  'x-rewrite-url',
];

export class Authenticator {
  readonly #context: ExchangeContext;
  readonly #passwords: PasswordQueue;
  readonly #client: AuthClient;

  constructor(context: ExchangeContext, verify: Verify) {
    this.#context = context;
    this.#passwords = new PasswordQueue(verify);
    this.#client = new AuthClient(context);
  }

  /** Never rejects: a request that cannot be checked is refused. */
  async check(
    client: Incoming,
    serviceId: string,
    asked: Authentication,
  ): Promise<Admission | Answer> {
    const { forwardUrl } = asked.access;
    const { outages, onFailure } = this.#context;
    // No route has port 0, so it stands for the service's authentication.
    const outage = { serviceId, port: 0 };
    try {
      if (forwardUrl === '') return await this.#basic(client, asked);
      const result = await this.#forward(client, asked);
      outages.end(outage);
      return result;
    } catch (error) {
      if (error instanceof TooManyError) return REFUSALS.busy;
      const subject = forwardUrl === '' ? 'check a password' : `ask ${new URL(forwardUrl).origin}`;
      const reason = (client.trace.error = `cannot ${subject}: ${whyOf(error)}`);
      if (forwardUrl !== '') outages.begin(outage, reason);
      onFailure(serviceId, REFUSALS.unchecked.status, reason);
      return REFUSALS.unchecked;
    }
  }

  close(): void {
    this.#client.close();
  }

  async #basic(client: Incoming, { users, address }: Authentication): Promise<Admission | Answer> {
    const [, encoded = ''] =
      /^basic +([\w+/=]{1,1024})$/i.exec(client.headers.authorization ?? '') ?? [];
    const [, user, password = ''] =
      /^([^:]+):(.*)$/s.exec(Buffer.from(encoded, 'base64').toString()) ?? [];
    const hash = users?.get(user ?? '') ?? users?.values().next().value;
    if (user === undefined || hash === undefined) return REFUSALS.password;
    const isKnown = users?.has(user) === true;
    const verdict = await this.#passwords.check({ user, password, hash, isKnown, address, client });
    if (verdict !== 'right') return verdict === 'busy' ? REFUSALS.busy : REFUSALS.password;
    return { identity: ['Remote-User', Buffer.from(user).toString('latin1')], cookies: [] };
  }

  async #forward(client: Incoming, asked: Authentication): Promise<Admission | Answer> {
    const { access, address } = asked;
    const { status, headers, body } = await this.#client.get(
      access,
      questionOf(client, asked),
      callerOf(address),
    );
    if (status >= 500) throw new Error(`it answered with status ${status}`);
    if (status >= 200 && status < 300) {
      const identity = access.identityHeaders.flatMap((name) =>
        [headers[name] ?? []].flat().flatMap((value) => [name, value]),
      );
      return { identity, cookies: [headers['set-cookie'] ?? []].flat() };
    }
    const passed = { ...responseHeaders(headers), [REFUSAL_HEADER]: 'auth' };
    return { status, text: 'refused by the authentication service', body, headers: passed };
  }
}

/** Even a trusted proxy's `X-Forwarded-*` headers are replaced, because it may have passed them on unchecked. */
function questionOf(
  client: Incoming,
  { access, address, authority, uri, isSecure }: Authentication,
): string[] {
  const head = { authority, connection: client.headers.connection };
  const sent = requestHeaders(client.rawHeaders, head, {
    address,
    isTls: isSecure,
    isTrusted: false,
  });
  return [
    ...withoutHeaders(sent, [...NOT_ASKED, ...forgeable(access)]),
    ...Object.entries({
      'X-Forwarded-Method': client.method,
      'X-Forwarded-Uri': uri,
      'X-Real-IP': address,
    }).flat(),
  ];
}

/** A service may return new credentials, but it needs the client's first. */
const forgeable = ({ identityHeaders }: EdgeAccess): string[] =>
  identityHeaders.filter((name) => name !== 'authorization' && name !== 'cookie');
