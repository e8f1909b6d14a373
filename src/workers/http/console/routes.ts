/** The paths of the web console. Their code is loaded at the first request. */
import {
  callPath,
  PAGES,
  TERMINAL_PAGE,
  TERMINAL_SOCKET,
} from '../../../shared/console/protocol.ts';
import type { ConsoleRoute, PublicRoute, SocketRoute } from '../api/handler.ts';
import type { TokenCall } from './handlers.ts';
import { ASSETS_PATH } from './pack.ts';

const page = (path: string, name: 'main' | 'terminal'): PublicRoute => ({
  method: 'GET',
  path,
  handlePublic: async (request) => (await import('./assets.ts')).servePage(request, name),
});

const CALLS: readonly TokenCall[] = [
  'session',
  'logout',
  'live',
  'logs',
  'action',
  'check',
  'failover-plan',
  'failover',
  'ticket',
  'plan',
  'rollback',
  'apply',
  'follow',
  'cancel',
];

const call = (name: TokenCall): ConsoleRoute => ({
  method: 'POST',
  path: callPath(name),
  handle: async (request) => (await import('./handlers.ts')).HANDLERS[name](request),
});

/** The main page says that it has no such screen. */
export const notFoundPage: PublicRoute['handlePublic'] = async (request) => ({
  ...(await page('/', 'main').handlePublic(request)),
  status: 404,
});

export const WEB_SOCKETS: readonly SocketRoute[] = [
  {
    path: TERMINAL_SOCKET,
    open: async (upgrade) => (await import('./handlers.ts')).openTerminal(upgrade),
  },
];

export const WEB_ROUTES: readonly (ConsoleRoute | PublicRoute)[] = [
  ...PAGES.map((path) => page(path, 'main')),
  page(TERMINAL_PAGE, 'terminal'),
  {
    method: 'GET',
    path: `${ASSETS_PATH}/{name}`,
    handlePublic: async (request) => (await import('./assets.ts')).serveFile(request),
  },
  {
    method: 'POST',
    path: callPath('login'),
    handlePublic: async (request) => (await import('./handlers.ts')).login(request),
  },
  ...CALLS.map(call),
];
