/** Requests to the manager that serves the page, and the tab's token. */
import {
  callPath,
  type Calls,
  type DeployFrame,
  type Failure,
  HEARTBEAT_MS,
  type LiveFrame,
  type Session,
  type Streams,
} from '../../shared/console/protocol.ts';
import { FrameReader } from '../lib/frames.ts';
import { Store } from './store.ts';

const TOKEN_KEY = 'skein.token';
/** A stream without a frame for this long is cut, even if its socket is still open. */
const SILENCE_MS = 3 * HEARTBEAT_MS;

export class ApiError extends Error {
  /** The name of a gRPC status, or `DISCONNECTED` if the manager did not answer. */
  readonly code: string;

  constructor({ code, message }: Failure) {
    super(message);
    this.code = code;
  }
}

export const hasCode = (error: unknown, ...codes: string[]): boolean =>
  error instanceof ApiError && codes.includes(error.code);

const disconnected = (message: string): ApiError => new ApiError({ code: 'DISCONNECTED', message });

/** `message` says why there is no session. */
export const login = new Store<{ session: Session | undefined; message: string }>({
  session: undefined,
  message: '',
});

export const storedToken = (): string | null => sessionStorage.getItem(TOKEN_KEY);
export const storeToken = (token: string): void => sessionStorage.setItem(TOKEN_KEY, token);

export function endSession(message: string): void {
  sessionStorage.removeItem(TOKEN_KEY);
  login.update({ session: undefined, message });
}

function errorOf(failure: Failure): ApiError {
  if (failure.code === 'UNAUTHENTICATED' && login.state.session !== undefined) {
    endSession('Your session has ended: its token expired or was removed.');
  }
  return new ApiError(failure);
}

/** The manager is the page's own server, so its responses have the types of the protocol. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters
export const parse: <Value>(text: string) => Value = JSON.parse;

export async function post(path: string, request: object, signal?: AbortSignal): Promise<Response> {
  const token = storedToken();
  const response = await fetch(path, {
    method: 'POST',
    headers: {
      'Content-Type': 'application/json',
      ...(token !== null && { Authorization: `Bearer ${token}` }),
    },
    body: JSON.stringify(request),
    signal: signal ?? null,
  }).catch(() => {
    throw disconnected('The manager does not answer.');
  });
  if (response.ok) return response;
  if (response.headers.get('Content-Type')?.includes('json') !== true) {
    throw disconnected(`The server answered with HTTP status ${response.status}.`);
  }
  throw errorOf(parse<Failure>(await response.text()));
}

export async function call<Name extends keyof Calls>(
  name: Name,
  request: Calls[Name]['request'],
  signal?: AbortSignal,
): Promise<Calls[Name]['response']> {
  const response = await post(callPath(name), request, signal);
  return parse(await response.text());
}

let clockOffsetMs = 0;

/** The manager's time, so that a wrong clock in the browser does not distort ages. */
export const serverNow = (): number => Date.now() + clockOffsetMs;

type AnyFrame = LiveFrame<unknown> | DeployFrame;

function inspect(frame: AnyFrame): void {
  if (frame.type === 'error') throw errorOf(frame);
  if (frame.type === 'heartbeat') clockOffsetMs = frame.now - Date.now();
}

/** Yields all frames except errors, which it throws. Leaving the loop closes the stream. */
export async function* stream<Frame extends AnyFrame>(
  name: keyof Streams,
  request: Streams[keyof Streams]['request'],
  signal?: AbortSignal,
): AsyncGenerator<Frame> {
  const closing = new AbortController();
  let timer = setTimeout(() => closing.abort(), SILENCE_MS);
  try {
    const either = AbortSignal.any([closing.signal, ...(signal ? [signal] : [])]);
    const { body } = await post(callPath(name), request, either);
    const chunks = body?.pipeThrough(new TextDecoderStream()).getReader();
    const frames = new FrameReader();
    for (;;) {
      const chunk = await chunks?.read().catch(() => {
        throw disconnected('The connection to the manager was lost.');
      });
      if (chunk === undefined || chunk.done) return;
      clearTimeout(timer);
      timer = setTimeout(() => closing.abort(), SILENCE_MS);
      for (const frame of frames.push(chunk.value).map((data) => parse<Frame>(data))) {
        signal?.throwIfAborted();
        inspect(frame);
        yield frame;
      }
    }
  } finally {
    clearTimeout(timer);
    closing.abort();
  }
}
