/** Refuses a token at once, where a command would otherwise fail late, or with a misleading cause. */
import type { Cluster } from '../../shared/client/cluster.ts';
import { ifOffered } from '../../shared/client/consequences/check.ts';
import { grants } from '../../shared/model/tokens.ts';
import { CommandError } from './command-error.ts';

/**
 * @param action completes "cannot ...", and concerns all stacks
 * @throws CommandError if the caller has a token that may not do that
 */
export async function requireRole(
  { tokens }: Cluster,
  role: 'operator' | 'admin',
  action: string,
): Promise<void> {
  const { token } = (await ifOffered(tokens.Identify({}))) ?? {};
  if (token === undefined || (grants(token, role) && token.stack === '')) return;
  throw new CommandError(
    `cannot ${action} with token ${token.name}: it needs the role ${role}, without a limit to one stack`,
  );
}
