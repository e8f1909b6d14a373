/** API tokens in tables and as JSON. */
import { isExpired } from '../../../shared/model/tokens.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { type Json, timeText } from '../../../shared/spec/message-json.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import { ageText, daysText } from './age.ts';
import { type Column, tableOf } from './table.ts';

export const tokenJson = (token: ApiToken): Readonly<Record<string, Json>> => ({
  name: token.name,
  role: token.role,
  allow: token.allow,
  stack: token.stack === '' ? null : token.stack,
  sshKey: token.sshKey === '' ? null : token.sshKey,
  hosts: token.hosts,
  imagesFrom: token.imagesFrom,
  ...(token.maxStacks > 0 && { maxStacks: token.maxStacks }),
  held: token.isHeld,
  createdAt: token.createdAt === undefined ? null : timeText(token.createdAt),
  expiresAt: token.expiresAt === undefined ? null : timeText(token.expiresAt),
});

function expiryText(token: ApiToken, nowMs: number): string {
  if (token.isHeld && !isExpired(token, nowMs)) return 'held until "skein backup resume"';
  if (token.expiresAt === undefined) return 'never';
  return isExpired(token, nowMs) ? 'expired' : `in ${daysText(millisOf(token.expiresAt) - nowMs)}`;
}

export const tokenColumns = (nowMs: number): readonly Column<ApiToken>[] => [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'ROLE', cell: ({ role }) => role },
  { title: 'ALLOW', cell: ({ allow }) => allow.join(',') },
  { title: 'STACK', cell: ({ stack }) => stack },
  { title: 'CREATED', cell: ({ createdAt }) => `${ageText(nowMs - millisOf(createdAt))} ago` },
  { title: 'EXPIRES', cell: (token) => expiryText(token, nowMs) },
];

/** The tokens that a restore or a new root CA keeps, for review (TOK28). Empty if there are none. */
export function validTokensText(
  tokens: readonly ApiToken[],
  nowMs: number,
  context?: string,
): string {
  const valid = tokens
    .filter((token) => !isExpired(token, nowMs))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  if (valid.length === 0) return '';
  const key: Column<ApiToken> = { title: 'SSH KEY', cell: ({ sshKey }) => sshKey };
  const flags = context === undefined ? [] : ['--context', context];
  return `
These API tokens and their SSH keys are ${valid.some(({ isHeld }) => isHeld) ? 'from the backup' : 'valid'}:

${tableOf(valid, [...tokenColumns(nowMs), key], undefined)}
Remove any that you do not know, had removed before, or that may have leaked. This removes all:

    ${skeinCommand('token', 'rm', ...valid.map(({ name }) => name), ...flags)}
`;
}
