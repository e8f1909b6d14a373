/** The handlers of the console's requests. */
import { WebSocketServer } from 'ws';
import {
  type Calls,
  type Streams,
  TERMINAL_MESSAGE_BYTES,
} from '../../../shared/console/protocol.ts';
import { json, jsonLine, stream, type Response } from '../docker/responses.ts';
import type { ConsoleRequest, PublicRequest, Upgrade } from '../api/handler.ts';
import { reportedFailure } from '../api/errors.ts';
import { act, checkAction } from './actions.ts';
import { applyPlan, planRestore, planUpload, requireDeployer } from './deploy-plan.ts';
import { cancelRun, followRun } from './deploy-runs.ts';
import { planFailover } from './failover.ts';
import { liveStream } from './live.ts';
import { pastLines } from './logs.ts';
import { parse } from './requests.ts';
import { logIn, logOut, requireAccess, sessionOf } from './session.ts';
import { issueTicket, TerminalSession } from './terminal.ts';

export type TokenCall = Exclude<keyof Calls | keyof Streams, 'login'>;

async function* verdictOf(
  { signal, onError }: ConsoleRequest,
  wait: (signal: AbortSignal) => Promise<void>,
): AsyncGenerator<string> {
  const failure = await wait(signal).catch((error: unknown) => reportedFailure(error, onError));
  yield jsonLine({ failure: failure?.message ?? '' });
}

export const HANDLERS: Readonly<
  Record<TokenCall, (request: ConsoleRequest) => Response | Promise<Response>>
> = {
  session: ({ token }) => json(sessionOf(token)),
  logout: (request) => logOut(request).then(() => json({})),
  action: async (request) => {
    requireAccess(request.token, 'operator', 'change services or nodes');
    const wait = await act(request, parse('action', request.body));
    return stream('application/json', verdictOf(request, wait));
  },
  check: async (request) => {
    requireAccess(request.token, 'operator', 'change services or nodes');
    return json(await checkAction(request, parse('action', request.body)));
  },
  'failover-plan': async (request) => {
    requireAccess(request.token, 'admin', 'fail over a volume');
    return json(await planFailover(request, parse('failover-plan', request.body).volume));
  },
  failover: async (request) => {
    requireAccess(request.token, 'admin', 'fail over a volume');
    await request.cluster.volumes.FailOver(parse('failover', request.body));
    return json({});
  },
  logs: async (request) => {
    requireAccess(request.token, 'logs', 'read logs');
    return json(await pastLines(request, parse('logs', request.body)));
  },
  ticket: async (request) => {
    requireAccess(request.token, 'exec', 'open a terminal');
    return json(await issueTicket(request, parse('ticket', request.body)));
  },
  live: (request) => liveStream(request, parse('live', request.body)),
  plan: async (request) => {
    requireDeployer(request);
    return json(await planUpload(request, parse('plan', request.body)));
  },
  rollback: async (request) => {
    requireAccess(request.token, 'deployer', 'roll back a stack');
    return json(await planRestore(request, parse('rollback', request.body)));
  },
  apply: (request) => {
    requireAccess(request.token, 'deployer', 'deploy');
    return applyPlan(request, parse('apply', request.body).plan);
  },
  follow: (request) => {
    requireAccess(request.token, 'deployer', 'follow a deploy');
    return followRun(request, parse('follow', request.body));
  },
  cancel: (request) => {
    requireAccess(request.token, 'deployer', 'cancel a deploy');
    cancelRun(request, parse('cancel', request.body).id);
    return json({});
  },
};

export const login = async (request: PublicRequest): Promise<Response> =>
  json({ token: await logIn(request, parse('login', request.body).code) });

// Browsers send no pings, and answering them would queue output for a client that does not read.
const sockets = new WebSocketServer({
  noServer: true,
  clientTracking: false,
  autoPong: false,
  maxPayload: TERMINAL_MESSAGE_BYTES,
});

export function openTerminal({ incoming, socket, head, onError, onToken }: Upgrade): void {
  sockets.handleUpgrade(incoming, socket, head, (ws) => new TerminalSession(ws, onError, onToken));
}
