/** The S3 calls that restic has no command for, signed with Signature Version 4. It finds the server as restic does. */
import { createHash, createHmac } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { getCACertificates } from 'node:tls';
import { httpRequest, HttpTimeoutError, isLoopback } from '../../../../shared/host/http.ts';
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import type { Credentials } from '../../../../shared/model/backups/backups.ts';
import { printable } from '../../../../shared/restic/output.ts';

/** A page has up to 1,000 entries. */
const PAGES_MAX = 100;
const LIMITS = { timeoutMs: 60_000, bodyBytesMax: 4 << 20 };
const RETRIES = { count: 5, firstMs: 200, maxMs: 2000 };
/** By default, restic puts the bucket into the host name for these, and into the path for all other servers. */
const VIRTUAL_HOSTS = /(?:^|\.)(?:amazonaws\.com(?:\.cn)?|googleapis\.com|aliyuncs\.com)$/;
const AMAZON = /^s3(?:[.-](?:dualstack\.)?([a-z]{2}-[a-z-]+-\d))?\.amazonaws\.com$/;

const sha256 = (data: string): string => createHash('sha256').update(data).digest('hex');

const encoded = (word: string): string =>
  encodeURIComponent(word).replaceAll(
    /[!'()*]/g,
    (sign) => `%${Buffer.from(sign).toString('hex').toUpperCase()}`,
  );

type Method = 'GET' | 'PUT' | 'DELETE';

/** The headers of a request without a body. The URL's query must be sorted and encoded. */
function signedHeaders(
  method: Method,
  url: URL,
  credentials: Credentials,
  region: string,
): Record<string, string> {
  const {
    AWS_ACCESS_KEY_ID: id,
    AWS_SECRET_ACCESS_KEY: secret,
    AWS_SESSION_TOKEN: token,
  } = credentials;
  const time = new Date().toISOString().replaceAll(/[:-]|\.\d+/g, '');
  const headers = {
    // A bucket with Object Lock requires it.
    ...(method === 'PUT' && { 'content-md5': createHash('md5').digest('base64') }),
    host: url.host,
    'x-amz-content-sha256': sha256(''),
    'x-amz-date': time,
    ...(token && { 'x-amz-security-token': token }),
  };
  const names = Object.keys(headers).join(';');
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`);
  const request = [method, url.pathname, url.search.slice(1), ...lines, '', names, sha256('')];
  const scope = [time.slice(0, 8), region, 's3', 'aws4_request'];
  const message = ['AWS4-HMAC-SHA256', time, scope.join('/'), sha256(request.join('\n'))].join(
    '\n',
  );
  let key = Buffer.from(`AWS4${secret}`);
  for (const part of [...scope, message]) key = createHmac('sha256', key).update(part).digest();
  const fields = `Credential=${id}/${scope.join('/')}, SignedHeaders=${names}, Signature=${key.toString('hex')}`;
  return { ...headers, authorization: `AWS4-HMAC-SHA256 ${fields}` };
}

async function send(
  method: Method,
  url: URL,
  headers: Record<string, string>,
  signal: AbortSignal,
) {
  const isSecure = url.protocol === 'https:';
  // Like restic, it trusts the system's CAs and uses no proxy for this host.
  const ca = isSecure ? [...getCACertificates('default'), ...getCACertificates('system')] : [];
  const options = { ...LIMITS, signal, tls: { ca }, proxyEnv: isLoopback(url) ? {} : process.env };
  const response = await httpRequest(url, { method, headers }, options);
  const region = response.headers['x-amz-bucket-region'];
  return { status: response.status, region, body: response.body.toString() };
}

type Reply = Awaited<ReturnType<typeof send>>;

/** Repeats a request after throttling, a server error or a network error. A timeout has already taken a minute. */
async function retrying(request: () => Promise<Reply>, signal: AbortSignal): Promise<Reply> {
  for (let retries = 0; retries < RETRIES.count; retries += 1) {
    try {
      const reply = await request();
      if (reply.status < 500 && reply.status !== 429) return reply;
    } catch (error) {
      if (signal.aborted || error instanceof HttpTimeoutError) throw error;
    }
    await sleep(backoffMs(RETRIES, retries), undefined, { signal });
  }
  return request();
}

const ENTITIES: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
};

/** The text of each element of this name that has no children. */
const textsOf = (xml: string, name: string): string[] =>
  [...xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, 'g'))].map(([, content = '']) =>
    content.replaceAll(/&(#?)(\w{1,6});/g, (whole, isNumber: string, code: string) =>
      isNumber === '' ? (ENTITIES[code] ?? whole) : String.fromCodePoint(Number(`0${code}`)),
    ),
  );

export function bucketUrl(server: URL, bucket: string, region: string, lookup = 'auto'): string {
  // Like restic, it uses Amazon's dual-stack hosts, which are the only ones with IPv6 addresses.
  const host = AMAZON.test(server.host) ? `s3.dualstack.${region}.amazonaws.com` : server.host;
  // No certificate covers a bucket's name with dots.
  const suitsHost = VIRTUAL_HOSTS.test(server.hostname) && /^[a-z\d-]+$/.test(bucket);
  return lookup === 'dns' || (lookup === 'auto' && suitsHost)
    ? `${server.protocol}//${bucket}.${host}/`
    : `${server.protocol}//${host}/${encoded(bucket)}/`;
}

const causeIn = ({ status, body }: Reply, otherwise: string): string =>
  `the server responded with status ${status}: ${textsOf(body, 'Message')[0] ?? textsOf(body, 'Code')[0] ?? otherwise}`;

/** For `s3:SERVER/BUCKET/PREFIX`. `call` takes an encoded key or query, and follows the bucket to its region. */
function openBucket(location: string, credentials: Credentials, signal: AbortSignal) {
  const address = location.slice('s3:'.length);
  const isUrl = /^https?:\/\//.test(address);
  const server = new URL(isUrl ? address : `https://${address}`);
  const path = isUrl ? decodeURIComponent(server.pathname) : address.slice(address.indexOf('/'));
  const [bucket = '', ...parts] = path.split('/').filter((part) => part !== '');
  let region =
    credentials['s3.region'] ||
    credentials['AWS_DEFAULT_REGION'] ||
    AMAZON.exec(server.host)?.[1] ||
    'us-east-1';
  let isRedirected = false;
  const call = async (method: Method, rest: string): Promise<Reply> => {
    const url = new URL(bucketUrl(server, bucket, region, credentials['s3.bucket-lookup']) + rest);
    const headers = signedHeaders(method, url, credentials, region);
    const reply = await retrying(() => send(method, url, headers, signal), signal);
    const actual = String(reply.region ?? textsOf(reply.body, 'Region')[0] ?? region);
    if (reply.status < 300 || isRedirected || actual === region || !/^[\w-]{1,64}$/.test(actual))
      return reply;
    [region, isRedirected] = [actual, true];
    return call(method, rest);
  };
  return { parts, call };
}

/** Creates an empty object at the location, or deletes it. @throws Error with the server's cause */
export async function changeS3Object(
  method: 'PUT' | 'DELETE',
  location: string,
  credentials: Credentials,
  signal: AbortSignal,
): Promise<void> {
  const { parts, call } = openBucket(location, credentials, signal);
  const reply = await call(method, parts.map(encoded).join('/'));
  if (reply.status >= 300) throw new Error(printable(causeIn(reply, 'it gives no cause')));
}

/** The names of the directories, or of the files, directly below the location; none if the bucket does not exist. */
export async function listS3Names(
  location: string,
  credentials: Credentials,
  signal: AbortSignal,
  kind: 'directories' | 'files' = 'directories',
): Promise<string[]> {
  const { parts, call } = openBucket(location, credentials, signal);
  const prefix = `${parts.join('/')}/`;
  const isV1 = credentials['s3.list-objects-v1'] === 'true';
  let position = isV1 ? 'delimiter=%2F' : 'delimiter=%2F&list-type=2';
  const names: string[] = [];
  for (let page = 0; page < PAGES_MAX; page += 1) {
    const reply = await call('GET', `?${position}&prefix=${encoded(prefix)}`);
    const { status, body } = reply;
    if (status !== 200 || !body.includes('</ListBucketResult>')) {
      if (textsOf(body, 'Code')[0] === 'NoSuchBucket') return [];
      throw new Error(
        printable(`cannot list ${location}: ${causeIn(reply, 'it is not a listing')}`),
      );
    }
    const below = textsOf(body, kind === 'files' ? 'Key' : 'Prefix').filter(
      (each) => each.startsWith(prefix) && each !== prefix,
    );
    names.push(...below.map((each) => each.slice(prefix.length).replace(/\/$/, '')));
    if (textsOf(body, 'IsTruncated')[0] !== 'true') return names;
    const next = encoded(
      textsOf(body, isV1 ? 'NextMarker' : 'NextContinuationToken')[0] ?? below.at(-1) ?? '',
    );
    position = isV1
      ? `delimiter=%2F&marker=${next}`
      : `continuation-token=${next}&delimiter=%2F&list-type=2`;
  }
  throw new Error(`cannot list ${location}: it has more than ${PAGES_MAX} pages of entries`);
}
