/**
 * The `Console` service. A session is a token with the role admin that `token ls` does not list; a login code is
 * stored the same way, but the gate does not accept it. Both are replicated, so any manager can serve them.
 */
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { isExpired, SESSION_NAME_PREFIX } from '../../../shared/model/tokens.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { GetListenerResponse } from '../../../shared/wire/gen/console.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { Store, Transaction } from '../../cluster/store/transaction.ts';
import { allTokens, newBearer, secretFor, tokenOf } from './stored.ts';

const LIFETIME_MS = { code: 60_000, session: 12 * 3_600_000 } as const;
/** Of each kind. One more replaces the oldest. */
export const SESSIONS_MAX = 100;

type Kind = keyof typeof LIFETIME_MS;

type Context = {
  readonly store: Store;
  readonly nowMs: () => number;
  readonly listener: (() => GetListenerResponse) | undefined;
};

const NO_LISTENER: GetListenerResponse = {
  host: '',
  port: 0,
  tls: 'none',
  problem: 'the manager was started with --listen-console none; restart it without that flag',
};

const endOf = ({ expiresAt }: ApiToken): number => millisOf(expiresAt);

/** Also removes those of its kind that have expired or are beyond the limit. */
function add(tx: Transaction, kind: Kind, name: string, nowMs: number): string {
  const newestFirst = allTokens(tx, kind).toSorted((a, b) => endOf(b) - endOf(a));
  for (const [at, token] of newestFirst.entries()) {
    if (at >= SESSIONS_MAX - 1 || isExpired(token, nowMs)) tx.secrets.remove(token.id);
  }
  const bearer = newBearer();
  const times = {
    createdAt: timestampOf(nowMs),
    expiresAt: timestampOf(nowMs + LIFETIME_MS[kind]),
  };
  const role = kind === 'session' ? 'admin' : '';
  tx.secrets.create(secretFor(bearer, { name, role, allow: [], stack: '', ...times }, kind).secret);
  return bearer;
}

export function addCode(tx: Transaction, user: string, nowMs: number): string {
  const name = user.slice(0, 48).replaceAll(/[^\w.-]/g, '_') || 'user';
  return add(tx, 'code', SESSION_NAME_PREFIX + name, nowMs);
}

/** Returns the token of a new session. */
export function redeem(tx: Transaction, code: string, nowMs: number): string {
  const stored = tokenOf(tx, code, ['code']);
  if (stored === undefined || isExpired(stored, nowMs)) {
    throw new RpcError(
      Code.UNAUTHENTICATED,
      'the login code has expired or was already used; run "skein console" again',
    );
  }
  tx.secrets.remove(stored.id);
  return add(tx, 'session', stored.name, nowMs);
}

export function consoleService({ store, nowMs, listener }: Context): Implementation {
  return implement('Console', {
    GetListener: () => listener?.() ?? NO_LISTENER,
    CreateLoginCode: ({ user }) => store.update((tx) => ({ code: addCode(tx, user, nowMs()) })),
    RedeemLoginCode: ({ code }) => store.update((tx) => ({ bearer: redeem(tx, code, nowMs()) })),
    EndSessions: ({ id, all }) =>
      store.update((tx) => {
        const sessions = allTokens(tx, 'session').filter((token) => all || token.id === id);
        const codes = all ? allTokens(tx, 'code') : [];
        for (const token of [...sessions, ...codes]) tx.secrets.remove(token.id);
        return { ended: sessions.filter((token) => !isExpired(token, nowMs())).length };
      }),
  });
}
