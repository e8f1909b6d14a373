/**
 * Authenticated requests to one registry, all within one deadline. Credentials go to that registry and to the
 * token server that it names, over TLS unless the registry is on this host, and never follow a redirect.
 */
import * as v from 'valibot';
import { type HttpRequest, type HttpResponse, isLoopback } from '../../../../shared/host/http.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import {
  type Credentials,
  DOCKER_HUB,
  TOKEN_USER,
} from '../../../../shared/model/images/registries.ts';
import { type HttpOptions, send } from './http.ts';

const TIMEOUT_MS = 5000;
const REDIRECTS_MAX = 5;

export class AccessDenied extends Error {}

export type SessionOptions = Omit<HttpOptions, 'timeoutMs'> & {
  readonly host: string;
  /** Paths are relative to it. Without one, only the credentials can be tried. */
  readonly repository?: string;
  readonly credentials: Credentials | undefined;
  readonly timeoutMs?: number;
};

const Token = v.union([
  v.object({ token: v.pipe(v.string(), v.nonEmpty()) }),
  v.object({ access_token: v.string() }),
]);

export function parseBody<T>(
  schema: v.GenericSchema<unknown, T>,
  { body }: HttpResponse,
  what: string,
): T {
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), schema), body.toString());
  if (!parsed.success) throw new Error(`the registry sent an invalid ${what}`);
  return parsed.output;
}

const basic = ({ username, password }: Credentials): string =>
  `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`;

function parameterOf(challenge: string, name: string): string | undefined {
  const match = new RegExp(`[\\s,]${name}=(?:"([^"]*)"|([^\\s,]+))`, 'i').exec(challenge);
  return match?.[1] ?? match?.[2];
}

export class RegistrySession {
  readonly #options: SessionOptions;
  readonly #http: HttpOptions;
  readonly #deadline: AbortSignal;
  readonly #base: URL;
  #authorization: string | undefined;

  constructor(options: SessionOptions) {
    const { host, repository, variables, signal, timeoutMs = TIMEOUT_MS } = options;
    this.#options = options;
    this.#deadline = AbortSignal.timeout(timeoutMs);
    this.#http = { variables, timeoutMs, signal: AbortSignal.any([signal, this.#deadline]) };
    const server = host === DOCKER_HUB ? 'registry-1.docker.io' : host;
    const path = repository === undefined ? '' : `${repository}/`;
    this.#base = new URL(`https://${server}/v2/${path}`);
  }

  /** @throws AccessDenied, or an Error with the reason. No message has text from the registry. */
  async request(method: 'GET' | 'HEAD', path: string, accept = '*/*'): Promise<HttpResponse> {
    const request = { method, headers: { accept } };
    let response = await this.#toRegistry(path, request);
    if (response.status === 401 && this.#authorization === undefined) {
      this.#authorization = await this.#answer(response.headers['www-authenticate'] ?? '');
      response = await this.#toRegistry(path, request);
    }
    let url = new URL(path, this.#base);
    for (let left = REDIRECTS_MAX; left > 0; left -= 1) {
      const { status, headers } = response;
      if (status < 300 || status > 399 || headers.location === undefined) break;
      url = this.#allowed(URL.parse(headers.location, url), 'redirects to');
      response = await this.#send(url, this.#authorized(url, request));
    }
    if (response.status === 404 && path !== '') throw new Error('the registry has no such image');
    return this.#accepted(response, 'the registry');
  }

  #accepted(response: HttpResponse, server: string): HttpResponse {
    const { status } = response;
    if (status === 200) return response;
    if (status !== 401 && status !== 403) {
      throw new Error(`${server} responded with HTTP status ${status}`);
    }
    const { credentials, host } = this.#options;
    throw new AccessDenied(
      credentials === undefined
        ? `access denied: the image does not exist, or needs "skein registry login ${host}"`
        : 'access denied: the image does not exist, or the login may not pull it',
    );
  }

  #authorized(url: URL, request: HttpRequest): HttpRequest {
    const authorization = url.origin === this.#base.origin ? this.#authorization : undefined;
    if (authorization === undefined) return request;
    return { ...request, headers: { ...request.headers, authorization } };
  }

  async #toRegistry(path: string, request: HttpRequest): Promise<HttpResponse> {
    const url = new URL(path, this.#base);
    try {
      return await this.#send(url, this.#authorized(url, request));
    } catch (error) {
      if (url.protocol === 'http:' || !isLoopback(url)) throw error;
      // Docker also falls back to plain HTTP on the same host.
      this.#base.protocol = 'http:';
      return await this.#toRegistry(path, request);
    }
  }

  async #send(url: URL, request: HttpRequest): Promise<HttpResponse> {
    try {
      return await send(url, request, this.#http);
    } catch (cause) {
      const isPlain = cause instanceof Error && 'code' in cause && cause.code === 'EPROTO';
      let why = isPlain ? 'the TLS handshake failed' : whyOf(cause) || 'the connection failed';
      if (this.#deadline.aborted) why = `no response within ${this.#http.timeoutMs / 1000} s`;
      throw new Error(`cannot reach ${url.host}: ${why}`, { cause });
    }
  }

  /** Only a registry on this host may name an address on this host, and only those may lack TLS. */
  #allowed(url: URL | null, verb: string): URL {
    const isLocal = url !== null && isLoopback(url);
    const isAllowed = isLocal ? isLoopback(this.#base) : url?.protocol === 'https:';
    if (url !== null && isAllowed) return url;
    throw new Error(`the registry ${verb} an address that is not a remote HTTPS URL`);
  }

  /** The `Authorization` header for a challenge; undefined if there is nothing to offer. */
  async #answer(challenge: string): Promise<string | undefined> {
    const { credentials, repository } = this.#options;
    if (!/^bearer\s/i.test(challenge)) return credentials && basic(credentials);
    const realm = URL.parse(parameterOf(challenge, 'realm') ?? '');
    const url = this.#allowed(realm, 'gives as its token server');
    const service = parameterOf(challenge, 'service');
    const fields = {
      ...(service !== undefined && { service }),
      ...(repository !== undefined && { scope: `repository:${repository}:pull` }),
    };
    let request: HttpRequest;
    if (credentials?.username === TOKEN_USER) {
      const grant = { grant_type: 'refresh_token', refresh_token: credentials.password };
      request = {
        method: 'POST',
        headers: { 'content-type': 'application/x-www-form-urlencoded' },
        body: new URLSearchParams({ ...fields, ...grant, client_id: 'skein' }).toString(),
      };
    } else {
      for (const [name, value] of Object.entries(fields)) url.searchParams.set(name, value);
      request = {
        method: 'GET',
        headers: credentials ? { authorization: basic(credentials) } : {},
      };
    }
    const response = this.#accepted(await this.#send(url, request), 'the token server');
    const token = parseBody(Token, response, 'token');
    return `Bearer ${'token' in token ? token.token : token.access_token}`;
  }
}
