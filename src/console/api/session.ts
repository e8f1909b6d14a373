/** Logging in and out, and what the session may do. */
import { CODE_PARAMETER, type Session } from '../../shared/console/protocol.ts';
import type { Route } from '../lib/address.ts';
import { messageOf } from '../lib/format.ts';
import { call, endSession, hasCode, login, storedToken, storeToken } from './client.ts';

/** Removes the one-time code from the address and the history, and keeps the rest of the address. */
export function takeCode(): string | null {
  const code = new URLSearchParams(location.hash.slice(1)).get(CODE_PARAMETER);
  if (code !== null) history.replaceState(null, '', location.pathname + location.search);
  return code;
}

/** Uses the code if there is one, and otherwise the tab's token. A failure becomes the login's message. */
export async function resumeSession(code: string | null): Promise<void> {
  let message = '';
  try {
    if (code !== null) {
      await call('login', { code }).then(
        ({ token }) => storeToken(token),
        (error: unknown) => {
          message = hasCode(error, 'UNAUTHENTICATED')
            ? 'This login link has expired or was already used. Run skein console again.'
            : `Cannot log in: ${messageOf(error)}`;
        },
      );
    }
    if (storedToken() === null) login.update({ message });
    else login.update({ session: await call('session', {}), message: '' });
  } catch (error) {
    if (hasCode(error, 'UNAUTHENTICATED')) endSession(message || 'Your session has ended.');
    else login.update({ message: `Cannot check your session: ${messageOf(error)}` });
  }
}

export async function logIn(token: string): Promise<void> {
  const invalid = 'This token is unknown, expired or removed.';
  // Other characters cannot be sent in a header.
  if (!/^[!-~]+$/.test(token)) return endSession(invalid);
  storeToken(token);
  try {
    login.update({ session: await call('session', {}), message: '' });
  } catch (error) {
    endSession(hasCode(error, 'UNAUTHENTICATED') ? invalid : `Cannot log in: ${messageOf(error)}`);
  }
}

export async function logOut(): Promise<void> {
  // The screens close their streams first, so that the end of the session is not reported as an error.
  login.update({ session: undefined, message: '' });
  try {
    await call('logout', {});
    endSession('');
  } catch (error) {
    endSession(`This tab is logged out, but the manager did not confirm it: ${messageOf(error)}`);
  }
}

const NEEDS: Readonly<Record<keyof Session['can'], string>> = {
  logs: 'Reading logs needs the role operator, or a token with --allow logs.',
  exec: 'A terminal needs the role admin, or a token with --allow exec.',
  operate: 'Changing a service needs the role operator.',
  deploy: 'Deploying needs the role admin, without a limit to one stack.',
  restore: 'Rolling back a stack needs the role deployer, or admin without a limit to one stack.',
  nodes: 'Nodes are visible only to tokens that are not limited to a stack.',
  volumes: 'Volumes are visible only to tokens that are not limited to a stack.',
  drain: 'Changing a node needs the role operator, without a limit to one stack.',
  failover: 'A failover needs the role admin, without a limit to one stack.',
};

export const may = (permission: keyof Session['can']): boolean =>
  login.state.session?.can[permission] === true;

/** Why the session may not do this. Undefined if it may. */
export function refusalOf(permission: keyof Session['can']): string | undefined {
  const { session } = login.state;
  if (session === undefined) return 'You are not logged in.';
  if (session.can[permission]) return undefined;
  const limit = session.stack === '' ? '' : ` and is limited to the stack ${session.stack}`;
  return `${NEEDS[permission]} Your token has the role ${session.role}${limit}.`;
}

/** Why the session may not open this screen. Undefined if it may. */
export function screenRefusal({ screen }: Route): string | undefined {
  if (screen === 'logs' || screen === 'requests') return refusalOf('logs');
  const isGuarded = screen === 'deploy' || screen === 'nodes' || screen === 'volumes';
  return isGuarded ? refusalOf(screen) : undefined;
}

/** For an object that was not found: it may exist in another stack. Empty for a token without a stack. */
export function limitText(): string {
  const { stack = '' } = login.state.session ?? {};
  return stack === '' ? '' : `Your token sees only the stack ${stack}.`;
}
