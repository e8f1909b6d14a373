/** The password file of a route. Messages never quote it, because a line may be a password. */
import { NOT_UTF8, textIfUtf8 } from '../../kit/text-encoding.ts';
import type { SecretSpec } from '../../wire/gen/specs.ts';

const LIMITS = { bytes: 64 << 10, cost: 14 } as const;
const BCRYPT = /^\$2[aby]\$(\d\d)\$[./A-Za-z\d]{53}$/;
const FIX = 'create it with "htpasswd -nB USER"';

function hashProblem(hash: string): string | undefined {
  if (hash.startsWith('$$')) return 'has doubled dollar signs; write each $ once in a file';
  const cost = BCRYPT.exec(hash)?.[1];
  if (cost === undefined) {
    return `has ${hash.startsWith('$2') ? 'a damaged' : 'no'} bcrypt hash; ${FIX}`;
  }
  return Number(cost) < 4 || Number(cost) > LIMITS.cost
    ? `has the bcrypt cost ${Number(cost)}; use 4 to ${LIMITS.cost}`
    : undefined;
}

/** Each user as `USER:HASH`, or what is wrong with the file. */
export function parseHtpasswd(data: Uint8Array): readonly string[] | string {
  if (data.length > LIMITS.bytes) return `it is larger than ${LIMITS.bytes >> 10} KiB`;
  const text = textIfUtf8(data);
  if (text === undefined) return NOT_UTF8;
  const users = new Map<string, string>();
  for (const [at, written] of text.split(/\r\n?|\n/).entries()) {
    const line = written.trim();
    if (line === '' || line.startsWith('#')) continue;
    const [, user, hash = ''] = /^([^:\p{C}]{1,255}):([^:]*)/u.exec(line) ?? [];
    if (user === undefined) return `line ${at + 1} is not USER:HASH; ${FIX}`;
    const problem = users.has(user) ? 'repeats a user' : hashProblem(hash);
    if (problem !== undefined) return `line ${at + 1} ${problem}`;
    users.set(user, `${user}:${hash}`);
  }
  return users.size === 0 ? `it has no user; ${FIX}` : [...users.values()];
}

/** The users in a secret, or a message that says why a route cannot use it. */
export function usersInSecret(
  name: string,
  secret: Pick<SecretSpec, 'data' | 'driver'> | undefined,
): readonly string[] | string {
  if (secret === undefined) return `secret not found: ${name}`;
  const users = secret.driver === undefined ? parseHtpasswd(secret.data) : 'it has a driver';
  return typeof users === 'string'
    ? `cannot use secret ${name} as a password file: ${users}`
    : users;
}
