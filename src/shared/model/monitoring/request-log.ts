/** The request log: its records, and how a search selects them. */
import type { RequestFilter } from '../../wire/gen/log_store.ts';

/** A node's request log takes this share of `--log-store`, in addition to it. */
export const REQUEST_LOG_SHARE = 1 / 8;

/** Longer values are cut, in characters. */
const FIELD_MAX = { method: 32, host: 253, path: 1024, userAgent: 256, error: 200 } as const;
const STATUSES_MAX = 100;

/** Logged when the client left before the response began, as in nginx. */
export const CLIENT_CLOSED = 499;

export type RequestRecord = {
  readonly method: string;
  /** In lower case, without the port. Empty if it was invalid. */
  readonly host: string;
  /** Without the query. Empty if the target was not a path. */
  readonly path: string;
  readonly status: number;
  /** Until the end of the response. */
  readonly durationMs: number;
  /** Of the response's body. */
  readonly bytes: number;
  /** The client's address. */
  readonly client: string;
  readonly userAgent: string;
  /** The proxy responded, not a task. */
  readonly byProxy: boolean;
  /** Why the proxy refused the request, or why the response is incomplete. */
  readonly error: string;
};

const HOST = /^([\w.-]*[\w-]|\[[\da-f:.]+\])\.?(?::\d{0,5})?$/i;
const PLAIN_PATH = /^\/[!"$-:<->@-~]*$/;

/** An invalid host is left out, because it may be `user:password@host`. */
export const loggedHost = (authority: string): string =>
  (authority.length > FIELD_MAX.host + 7 ? '' : (HOST.exec(authority)?.[1] ?? '')).toLowerCase();

const escaped = (byte: string): string =>
  `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;

/** Without the query, the fragment and parameters such as `;jsessionid=…`. Each character of `target` is a byte. */
export function loggedPath(target: string): string {
  const start = target.slice(0, FIELD_MAX.path);
  if (PLAIN_PATH.test(start)) return start;
  const path = /^\/[^?#]*/.exec(start)?.[0] ?? '';
  return path
    .replace(/;[^/]+/g, ';')
    .replace(/[^!-~]/g, escaped)
    .slice(0, FIELD_MAX.path);
}

/** One line. It is stored, so new fields go at the end. */
export const encodeRecord = (record: RequestRecord): string =>
  JSON.stringify([
    record.method.slice(0, FIELD_MAX.method),
    record.host,
    record.path,
    record.status,
    Math.round(record.durationMs * 10) / 10,
    record.bytes,
    record.client,
    record.userAgent.slice(0, FIELD_MAX.userAgent),
    record.byProxy,
    record.error.slice(0, FIELD_MAX.error),
  ]);

const decoder = new TextDecoder();
const textOf = (value: unknown): string =>
  typeof value === 'string' ? value.slice(0, FIELD_MAX.path) : '';
const numberOf = (value: unknown): number => (Number.isFinite(value) ? Number(value) : 0);

/** Undefined if it is not a record: a node can send anything. */
export function decodeRecord(data: Uint8Array): RequestRecord | undefined {
  let fields: unknown;
  try {
    fields = JSON.parse(decoder.decode(data));
  } catch {
    return undefined;
  }
  if (!Array.isArray(fields)) return undefined;
  return {
    method: textOf(fields[0]),
    host: textOf(fields[1]),
    path: textOf(fields[2]),
    status: numberOf(fields[3]),
    durationMs: numberOf(fields[4]),
    bytes: numberOf(fields[5]),
    client: textOf(fields[6]),
    userAgent: textOf(fields[7]),
    byProxy: fields[8] === true,
    error: textOf(fields[9]),
  };
}

/** Why a filter could never match, if so. */
export function filterProblem(filter: RequestFilter): string | undefined {
  const { host, path, statuses, slowerThanMs } = filter;
  if (!Number.isFinite(slowerThanMs) || slowerThanMs < 0)
    return 'the duration must be zero or more';
  const name = host.replace(/^\*\./, '');
  if (loggedHost(name) !== name) {
    return 'the host must be a name such as shop.example.com or *.example.com, without a port';
  }
  if (path.length > FIELD_MAX.path) return `the path is longer than ${FIELD_MAX.path} characters`;
  if (loggedPath(path) !== path) {
    return 'the path must start with a slash, and have no query or parameters, which are not logged';
  }
  if (statuses.length > STATUSES_MAX) return `more than ${STATUSES_MAX} statuses are named`;
  return statuses.every((status) => /^[1-9](?:\d\d|xx)$/.test(status))
    ? undefined
    : 'a status must be a code such as 404, or a class such as 5xx';
}

const isSlowEnough = ({ durationMs }: RequestRecord, { slowerThanMs }: RequestFilter): boolean =>
  slowerThanMs === 0 || durationMs > slowerThanMs;

export function recordFilter(filter: RequestFilter): (data: Uint8Array) => boolean {
  const { host, path, statuses, slowerThanMs } = filter;
  if (host === '' && path === '' && statuses.length === 0 && slowerThanMs === 0) return () => true;
  const starts = statuses.map((status) => status.replace('xx', ''));
  const hasHost = (name: string): boolean =>
    host === '' || name === host || (host.startsWith('*') && name.endsWith(host.slice(1)));
  const hasStatus = (status: string): boolean =>
    starts.length === 0 || starts.some((start) => status.startsWith(start));
  return (data) => {
    const record = decodeRecord(data);
    if (record === undefined || !isSlowEnough(record, filter)) return false;
    return hasHost(record.host) && record.path.startsWith(path) && hasStatus(String(record.status));
  };
}
