/** Logging in and out, and what a token may do in the console. */
import type { Session } from '../../../shared/console/protocol.ts';
import { isPattern } from '../../../shared/model/previews.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { type Access, grants, SESSION_NAME_PREFIX } from '../../../shared/model/tokens.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import { ApiError } from '../docker/errors.ts';
import { clusterOverLane } from '../lane-cluster.ts';
import type { ConsoleRequest, PublicRequest } from '../api/handler.ts';

/** Logins need no token and go to the leader, so only a few may wait there. */
const LOGINS_MAX = 8;
let openLogins = 0;

export async function logIn({ trusted, signal }: PublicRequest, code: string): Promise<string> {
  if (openLogins >= LOGINS_MAX) {
    throw new ApiError(429, `the limit of ${LOGINS_MAX} logins at once is reached; try again`);
  }
  openLogins += 1;
  try {
    return (await clusterOverLane(trusted).logins.RedeemLoginCode({ code }, { signal })).bearer;
  } finally {
    openLogins -= 1;
  }
}

/** Without the request's signal: the session must end even if the page is closed at once. */
export async function logOut({ token, trusted }: ConsoleRequest): Promise<void> {
  if (!token.name.startsWith(SESSION_NAME_PREFIX)) return;
  await clusterOverLane(trusted).logins.EndSessions({ id: token.id });
}

export function sessionOf(token: ApiToken): Session {
  const { name, role, stack, expiresAt } = token;
  // Such a token must name one preview in each call, and the screens read across stacks.
  if (isPattern(stack)) {
    throw new ApiError(
      403,
      `token ${name} is limited to the previews ${stack}, and works only on the command line and in the HTTP API. Use a token without a pattern`,
    );
  }
  const isWhole = stack === '';
  const operate = grants(token, 'operator');
  const can = {
    logs: grants(token, 'logs'),
    exec: grants(token, 'exec'),
    operate,
    deploy: isWhole && grants(token, 'admin'),
    // An admin with a stack changes services only as an operator does.
    restore: role === 'deployer' || (isWhole && grants(token, 'admin')),
    nodes: isWhole,
    volumes: isWhole,
    drain: isWhole && operate,
    failover: isWhole && grants(token, 'admin'),
  };
  return {
    name,
    role,
    stack,
    expiresAt: expiresAt === undefined ? null : millisOf(expiresAt),
    can,
  };
}

const NEEDS = {
  logs: 'the role operator, or --allow logs',
  operator: 'the role operator',
  exec: 'the role admin, or --allow exec',
  deployer: 'the role deployer or admin',
  admin: 'the role admin',
} as const satisfies Partial<Record<Access, string>>;

/** Refuses before any work is done. The manager still authorises each call that follows. */
export function requireAccess(token: ApiToken, access: keyof typeof NEEDS, verb: string): void {
  if (grants(token, access)) return;
  throw new ApiError(403, `cannot ${verb} with token ${token.name}: it needs ${NEEDS[access]}`);
}

export function requireWholeCluster({ name, stack }: ApiToken, verb: string): void {
  if (stack === '') return;
  throw new ApiError(403, `cannot ${verb} with token ${name}: it is limited to stack ${stack}`);
}
