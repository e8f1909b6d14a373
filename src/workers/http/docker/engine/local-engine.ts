/** Requests to the machine's Docker Engine, in an API version that it accepts. */
import http, { type ClientRequest, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { FORWARDED_HEADER, LOOP_STATUS } from '../../../../shared/kit/engine-loop.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { connectEngine } from './engine-socket.ts';
import { ApiError } from '../errors.ts';
import type { Engine, EngineCall } from '../handler.ts';

/** An upgraded engine is noticed at its first response, or after this time. */
const FOUND_KEPT_MS = 30_000;
const VERSION_TIMEOUT_MS = 5000;
const ABSENT = new Set(['ENOENT', 'ENOTDIR', 'ECONNREFUSED', 'EACCES']);

type Found = {
  readonly socketPath: string;
  /** The minor numbers of the API versions that the engine accepts. */
  readonly oldest: number;
  readonly newest: number;
  readonly about: unknown;
};

type Outgoing = {
  readonly method: string;
  readonly path: string;
  readonly signal: AbortSignal;
  readonly headers?: http.OutgoingHttpHeaders;
};

export const fieldOf = (value: unknown, name: string): unknown =>
  value instanceof Object ? Reflect.get(value, name) : undefined;

/** Whether a request failed because no engine that this user may use listens on the socket. */
export const isAbsent = (error: Error): boolean => ABSENT.has(String(fieldOf(error, 'code')));

const minorOf = (version: unknown): number =>
  Number(typeof version === 'string' ? /^1\.(\d+)$/.exec(version)?.[1] : undefined);

export const engineFailure = (error: unknown): ApiError =>
  new ApiError(502, `cannot reach the Docker Engine of this machine: ${whyOf(error)}`);

const open = (socketPath: string, { headers, ...rest }: Outgoing): ClientRequest =>
  http.request({
    ...rest,
    // A connection per request: the engine may close an idle one just as a request is written to it.
    createConnection: () => connectEngine(socketPath),
    headers: { connection: 'close', ...headers, host: 'docker', [FORWARDED_HEADER]: '1' },
  });

function responseOf(request: ClientRequest): Promise<IncomingMessage | undefined> {
  return new Promise((resolve, reject) => {
    request.on('response', resolve);
    request.on('error', (error) => {
      if (isAbsent(error)) resolve(undefined);
      else reject(engineFailure(error.name === 'AbortError' ? 'no response in time' : error));
    });
    request.end();
  });
}

async function jsonOf(response: IncomingMessage): Promise<unknown> {
  try {
    return JSON.parse(await text(response));
  } catch (error) {
    throw engineFailure(error);
  }
}

async function findAt(socketPath: string): Promise<Found | undefined> {
  const signal = AbortSignal.timeout(VERSION_TIMEOUT_MS);
  const response = await responseOf(open(socketPath, { method: 'GET', path: '/version', signal }));
  if (response === undefined) return undefined;
  const about = await jsonOf(response);
  if (response.statusCode === LOOP_STATUS) return undefined;
  const newest = minorOf(fieldOf(about, 'ApiVersion'));
  if (Number.isNaN(newest)) throw engineFailure('it reports no API version');
  return { socketPath, oldest: minorOf(fieldOf(about, 'MinAPIVersion')) || 0, newest, about };
}

export class LocalEngine implements Engine {
  readonly #sockets: () => readonly string[];
  #found: Promise<Found | undefined> | undefined;
  #foundAmong = '';
  #expiresMs = 0;

  /** @param sockets where the engine may listen, the likeliest first */
  constructor(sockets: () => readonly string[]) {
    this.#sockets = sockets;
  }

  readonly about = async (): Promise<unknown> => (await this.#find())?.about;

  readonly json = async (path: string, call: EngineCall): Promise<unknown> => {
    const response = await this.stream(path, call);
    return response && jsonOf(response);
  };

  readonly stream = async (
    path: string,
    { method = 'GET', version, signal }: EngineCall,
  ): Promise<IncomingMessage | undefined> => {
    const request = await this.request({ method, path, version, signal });
    const response = request && (await responseOf(request));
    if (response === undefined || response.statusCode === 200) return response;
    const message = fieldOf(await jsonOf(response), 'message');
    throw new ApiError(response.statusCode ?? 502, String(message));
  };

  /** A request whose body the caller writes and ends. Undefined if no engine is running. */
  async request({
    version,
    path,
    ...rest
  }: Outgoing & EngineCall): Promise<ClientRequest | undefined> {
    const found = await this.#find();
    if (found === undefined) return undefined;
    const minor = Math.max(found.oldest, Math.min(found.newest, version));
    const request = open(found.socketPath, { ...rest, path: `/v1.${minor}${path}` });
    request.on('error', () => {
      if (!rest.signal.aborted) this.#expiresMs = 0;
    });
    request.on('response', ({ headers }) => {
      const announced = headers['api-version'];
      if (announced !== undefined && minorOf(announced) !== found.newest) this.#expiresMs = 0;
    });
    return request;
  }

  #find(): Promise<Found | undefined> {
    const sockets = this.#sockets();
    const among = sockets.join('\0');
    if (
      this.#found === undefined ||
      among !== this.#foundAmong ||
      performance.now() >= this.#expiresMs
    ) {
      this.#foundAmong = among;
      this.#expiresMs = performance.now() + FOUND_KEPT_MS;
      this.#found = this.#search(sockets);
    }
    return this.#found;
  }

  async #search(sockets: readonly string[]): Promise<Found | undefined> {
    let found: Found | undefined;
    try {
      for (const socket of sockets) found ??= await findAt(socket);
      return found;
    } finally {
      // An engine that starts later is found by the next request.
      if (found === undefined) this.#expiresMs = 0;
    }
  }
}
