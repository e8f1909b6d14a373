/** How tokens are stored. The ID of a token's secret is derived from its hash, so a lookup needs no index. */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import { idFrom } from '../../../shared/kit/base36.ts';
import { isExpired, TOKEN_SECRET_PREFIX } from '../../../shared/model/tokens.ts';
import type { Secret } from '../../../shared/wire/gen/objects.ts';
import { ApiToken, StoredApiToken } from '../../../shared/wire/gen/tokens.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import type { TokenKey } from '../../cluster/ssh/token-lines.ts';
import { SecretKind } from '../../cluster/store/secret-kind.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { isTokenHeld } from '../../workloads/volumes/backups/hold.ts';

const SESSIONS = 'com.skein.session/';
const LOGIN_CODES = 'com.skein.login-code/';

const KINDS = {
  token: new SecretKind(TOKEN_SECRET_PREFIX, StoredApiToken),
  session: new SecretKind(SESSIONS, StoredApiToken),
  code: new SecretKind(LOGIN_CODES, StoredApiToken),
};

/** Sessions and login codes belong to the web console. */
type Kind = keyof typeof KINDS;

/** The prefix lets secret scanners recognise a token. */
const BEARER = /^skein_[0-9a-f]{64}$/;

export const newBearer = (): string => `skein_${randomBytes(32).toString('hex')}`;

export const isBearer = (text: string): boolean => BEARER.test(text);

const hashOf = (bearer: string): Buffer => createHash('sha256').update(bearer).digest();

export function secretFor(
  bearer: string,
  settings: Init<ApiToken>,
  kind: Kind = 'token',
  publicKey = '',
): { readonly secret: Secret; readonly token: ApiToken } {
  const sha256 = hashOf(bearer);
  const token = ApiToken.create({ ...settings, id: idFrom(sha256) });
  // Only the names of API tokens are unique.
  const key = kind === 'token' ? token.name : token.id;
  return { secret: KINDS[kind].secretOf(token.id, { token, sha256, publicKey }, key), token };
}

/** Includes expired tokens. */
export function tokenOf(
  view: View,
  bearer: string,
  kinds: readonly Kind[] = ['token', 'session'],
): ApiToken | undefined {
  const sha256 = hashOf(bearer);
  const id = idFrom(sha256);
  const [stored] = kinds.flatMap((kind) => KINDS[kind].byId(view, id) ?? []);
  const isSame = stored?.sha256.length === sha256.length && timingSafeEqual(stored.sha256, sha256);
  return isSame ? stored.token : undefined;
}

export const tokenNamed = (view: View, name: string): ApiToken | undefined =>
  KINDS.token.get(view, name)?.token;

export const allTokens = (view: View, kind: Kind = 'token'): ApiToken[] =>
  KINDS[kind].all(view).map(({ token }) => token);

/** The SSH keys of the tokens that have not expired and are not held, ordered by name. */
export const validKeys = (view: View, nowMs: number): TokenKey[] =>
  KINDS.token
    .all(view)
    .filter(({ token }) => token.sshKey !== '' && !isExpired(token, nowMs))
    .filter(({ token }) => !isTokenHeld(view, token.id))
    .map(({ token, publicKey }) => ({ token: token.name, fingerprint: token.sshKey, publicKey }))
    .toSorted((a, b) => (a.token < b.token ? -1 : 1));

/** An API token or a session, by its ID. */
export const tokenWithId = (view: View, id: string): ApiToken | undefined =>
  (KINDS.token.byId(view, id) ?? KINDS.session.byId(view, id))?.token;

export function recordExpiry(tx: Transaction, id: string): void {
  for (const kind of [KINDS.token, KINDS.session]) {
    const stored = kind.byId(tx, id);
    if (stored === undefined) continue;
    const token = { ...stored.token, hasExpired: true };
    kind.write(tx, id, { ...stored, token }, kind === KINDS.token ? token.name : id);
  }
}

/** Completes a token that has only this key's fingerprint. */
export function storePublicKey(tx: Transaction, fingerprint: string, publicKey: string): void {
  const stored = KINDS.token.all(tx).find(({ token }) => token.sshKey === fingerprint);
  if (stored?.publicKey !== '') return;
  KINDS.token.write(tx, stored.token.id, { ...stored, publicKey }, stored.token.name);
}
