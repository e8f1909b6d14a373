/** The options of a route that restrict access or change responses: their values and their text. */

/** An option that is not set is absent. */
export type RouteOptions = {
  /** The name of a secret with an htpasswd file. */
  readonly authBasic?: string;
  /** The URL that is asked about each request. A host without a dot is a service. */
  readonly authForward?: string;
  /** More headers to copy from that URL's response to the request. */
  readonly authHeaders?: readonly string[];
  /** Subnets in CIDR notation. */
  readonly allow?: readonly string[];
  /** Response headers. An empty value removes the header. */
  readonly headers?: readonly (readonly [name: string, value: string])[];
  readonly compress?: boolean;
  readonly sticky?: boolean;
  readonly http2?: boolean;
  readonly keepPath?: boolean;
  /** The leader keeps the host's address records. */
  readonly dns?: 'managed';
};

/** On a response that a route's option sent instead of a task: `maintenance`, `allow` or `auth`. */
export const REFUSAL_HEADER = 'skein-refusal';

const FRAMING =
  /^(?:connection|content-(?:length|encoding|range)|expect|host|http2-settings|keep-alive|proxy-.*|skein-.*|te|trailer|transfer-encoding|upgrade)$/i;

export const headerNameOf = (text: string): string | undefined =>
  /^[a-z][\w-]{0,99}$/i.test(text) && !FRAMING.test(text) ? text : undefined;

export function headerOf(text: string): readonly [string, string] | undefined {
  const [, name = '', value = ''] = /^([^:]*):([ -~]*)$/.exec(text.trim()) ?? [];
  return headerNameOf(name) === undefined ? undefined : [name, value.trim()];
}

export const secretNameOf = (text: string): string | undefined =>
  /^[a-z0-9][\w.-]{0,254}$/i.test(text) ? text : undefined;

export function authUrlOf(text: string): string | undefined {
  const url = /^https?:\/\/[^\s#]+$/.test(text) ? URL.parse(text) : null;
  if (url === null || url.username !== '' || url.password !== '') return undefined;
  return url.port !== '0' && /^(?:[\w.-]+|\[.*\])$/.test(url.hostname) ? url.href : undefined;
}

export type AuthTarget = {
  readonly url: string;
  /** Its name in lower case; undefined for a server outside the cluster. */
  readonly service: string | undefined;
  readonly port: number;
};

export function authTarget(url: string): AuthTarget {
  const { hostname, port, protocol } = new URL(url);
  const service = /^(?!localhost$)[\w-]+$/.test(hostname) ? hostname : undefined;
  return { url, service, port: Number(port || (protocol === 'https:' ? 443 : 80)) };
}

export const isProtected = ({ authBasic, authForward, allow }: RouteOptions): boolean =>
  (authBasic ?? authForward ?? allow) !== undefined;

/** Options that contradict each other. */
export function optionsProblem(options: RouteOptions): string | undefined {
  const { authBasic, authForward, authHeaders, headers = [] } = options;
  if (new Set(headers.map(([name]) => name.toLowerCase())).size < headers.length)
    return 'a header is given twice';
  if (authForward === undefined) return authHeaders && 'auth headers need forward authentication';
  if (authBasic !== undefined) return 'use either basic or forward authentication';
  return authForward.startsWith('https:') && authTarget(authForward).service !== undefined
    ? 'use http:// for an authentication service in the cluster'
    : undefined;
}

/** An option with a comma is quoted as in CSV, like those of Docker's `--mount`. */
export const optionTexts = (options: RouteOptions): string[] =>
  [
    options.keepPath === true && 'keep-path',
    options.authBasic !== undefined && `auth-basic=${options.authBasic}`,
    options.authForward !== undefined && `auth-forward=${options.authForward}`,
    ...(options.authHeaders ?? []).map((name) => `auth-header=${name}`),
    ...(options.allow ?? []).map((subnet) => `allow=${subnet}`),
    ...(options.headers ?? []).map(([name, value]) => `header=${name}:${value}`),
    options.compress === true && 'compress',
    options.sticky === true && 'sticky',
    options.http2 === false && 'http2=false',
    options.dns !== undefined && `dns=${options.dns}`,
  ]
    .filter((text) => text !== false)
    .map((text) => (text.includes(',') ? `"${text.replaceAll('"', '""')}"` : text));

export const splitOptions = (text: string): string[] =>
  Array.from(
    `${text},`.matchAll(/(?:\s*"((?:[^"]|"")*)"\s*|([^,]*)),/gy),
    ([, quoted, plain = '']) => quoted?.replaceAll('""', '"') ?? plain.trim(),
  );

/** A route's text for output: without the values of headers, and the query of an authentication service. */
export const withoutPrivateValues = (text: string): string =>
  splitOptions(text)
    .map((option) => option.replace(/^(header=[^:]*:|auth[-_]forward=[^?]*\?).+/, '$1...'))
    .join(',');
