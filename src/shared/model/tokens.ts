/** The roles and permissions of API tokens. */
import type { ApiToken } from '../wire/gen/tokens.ts';
import { isInFuture, millisOf } from './time.ts';

export const TOKEN_ROLES = ['viewer', 'operator', 'deployer', 'admin'] as const;
export const TOKEN_PERMISSIONS = ['logs', 'exec'] as const;

/** The name of an API token has no colon, so it cannot pass for a session of the console. */
export const SESSION_NAME_PREFIX = 'console:';

export type TokenRole = (typeof TOKEN_ROLES)[number];

/** What a call needs: the values of the `skein.access` option. */
export type Access = TokenRole | (typeof TOKEN_PERMISSIONS)[number];

const GRANTS: ReadonlyMap<string, readonly Access[]> = new Map<TokenRole, readonly Access[]>([
  ['viewer', ['viewer']],
  ['operator', ['viewer', 'logs', 'operator']],
  ['deployer', ['viewer', 'logs', 'operator', 'deployer']],
  ['admin', ['viewer', 'logs', 'operator', 'deployer', 'exec', 'admin']],
]);

/** A role that this version does not know grants nothing. */
export function grants({ role, allow }: Pick<ApiToken, 'role' | 'allow'>, access: Access): boolean {
  const granted = GRANTS.get(role);
  if (granted === undefined) return false;
  const isPermission = TOKEN_PERMISSIONS.some((name) => name === access);
  return granted.includes(access) || (isPermission && allow.includes(access));
}

/** A token that was created by a clock that was ahead would outlast its lifetime, so it counts as expired. */
export function isExpired({ createdAt, expiresAt, hasExpired }: ApiToken, nowMs: number): boolean {
  if (expiresAt === undefined) return false;
  return hasExpired || millisOf(expiresAt) <= nowMs || isInFuture(millisOf(createdAt), nowMs);
}

/** Tokens are stored as internal secrets with this prefix in their name. */
export const TOKEN_SECRET_PREFIX = 'com.skein.token/';

/** In the state directory of a node that was set up over SSH. It contains `ssh://USER@HOST[:PORT]`. */
export const SSH_ADDRESS_FILE = 'ssh-address';
