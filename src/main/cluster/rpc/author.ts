/** Who made a call, for events and releases. */
import type { Header } from './authorise.ts';

/**
 * Sent by a client with a full SSH login, and by a manager that relays a call. Both can do everything, so the value
 * is a record and not a proof. A token cannot replace its name with it.
 */
const AUTHOR = 'skein-author';
const LENGTH_MAX = 200;

export const authorHeaders = (author: string | undefined): Readonly<Record<string, string>> =>
  author === undefined ? {} : { [AUTHOR]: Buffer.from(author).toString('base64url') };

export const tokenOfAuthor = (author: string): string | undefined =>
  /^token (.+)$/.exec(author)?.[1];

/** `token ci`, or `ana@laptop (SSH as root)`. Undefined for a command that runs on a manager's host. */
export function authorOf(
  { token }: { readonly token?: string | undefined },
  call: { readonly header?: Header },
): string | undefined {
  if (token !== undefined) return `token ${token}`;
  const [encoded = ''] = call.header?.(AUTHOR) ?? [];
  const text = Buffer.from(encoded, 'base64url').toString();
  return text.slice(0, LENGTH_MAX).replaceAll(/\p{C}/gu, '?') || undefined;
}
