/** Where Skein differs from Caddy on purpose. Each title is a row of test/proxy/README.md. */
import type { Case } from './cases.ts';
import type { Outcome } from './outcome.ts';

type Difference = {
  readonly title: string;
  readonly script: Partial<Case>;
  readonly observe: (outcome: Outcome) => unknown;
  readonly skein: unknown;
  readonly caddy: unknown;
};

const status = ({ response }: Outcome): number => response?.status ?? 502;
const refused = (skein: number) => ({ observe: status, skein, caddy: 200 });

const post = (rawRequest: string): Partial<Case> => ({ method: 'POST', rawRequest });
const ok = (rest: string): Partial<Case> => ({ rawResponse: `HTTP/1.1 200 OK\r\n${rest}` });
const CHUNKED = 'Transfer-Encoding: chunked\r\n';

export const DIFFERENCES: readonly Difference[] = [
  {
    title: 'Both `Content-Length` and `Transfer-Encoding`',
    script: post(`Content-Length: 3\r\n${CHUNKED}\r\n0\r\n\r\n`),
    ...refused(400),
  },
  {
    title: 'The same `Content-Length` twice',
    script: post('Content-Length: 1\r\nContent-Length: 1\r\n\r\nx'),
    ...refused(400),
  },
  {
    title: '`Transfer-Encoding` in HTTP/1.0',
    script: { ...post(`${CHUNKED}\r\n0\r\n\r\n`), client: 'HTTP/1.0' },
    ...refused(501),
  },
  { title: 'A folded header', script: post('X-A: a\r\n b\r\n\r\n'), ...refused(400) },
  { title: 'Lines that end in a bare LF', script: post('X-A: a\n\n'), ...refused(400) },
  {
    title: 'A nonstandard method over HTTP/1.1',
    script: { method: 'BREW', task: 'h2c' },
    ...refused(400),
  },
  {
    title: 'Unescaped non-ASCII characters in the URL over HTTP/1.1',
    script: { ...post('\r\n'), path: '/\u00c3\u00a9' },
    ...refused(400),
  },
  {
    title: 'Request headers over 32 KiB',
    script: { requestHeaders: { 'x-a': 'x'.repeat(33 << 10) } },
    ...refused(431),
  },
  {
    title: 'Dot segments and repeated slashes in the path',
    script: { path: '/a//b/../c' },
    observe: ({ request }) => request?.path,
    skein: '/a/c',
    caddy: '/a//b/../c',
  },
  {
    title: '`Forwarded`, `X-Real-IP` and other `X-Forwarded-*` headers',
    script: { requestHeaders: { 'x-real-ip': '192.0.2.1' } },
    observe: ({ request }) => request?.headers['x-real-ip'],
    skein: undefined,
    caddy: '192.0.2.1',
  },
  {
    title: 'An upgrade to HTTP/2, to TLS or to a list of protocols, or with a body',
    script: { requestHeaders: { connection: 'upgrade', upgrade: 'websocket, h2c' } },
    observe: ({ request }) => request?.headers['upgrade'],
    skein: undefined,
    caddy: 'websocket, h2c',
  },
  {
    title: 'Response headers over 48 KiB',
    script: { method: 'POST', responseHeaders: { 'x-a': 'x'.repeat(49 << 10) } },
    ...refused(502),
  },
  {
    title: 'A status above 599, to an HTTP/2 client',
    script: { client: 'HTTP/2', status: 999 },
    observe: status,
    skein: 500,
    caddy: 999,
  },
  {
    title: 'A body with status 205, to an HTTP/2 client',
    script: { client: 'HTTP/2', status: 205 },
    observe: ({ response }) => response?.body.length,
    skein: 0,
    caddy: 2,
  },
  {
    title: 'A length with status 204, to an HTTP/2 client',
    script: { client: 'HTTP/2', status: 204 },
    observe: status,
    skein: 204,
    caddy: 502,
  },
  {
    title: '`103 Early Hints` to an HTTP/1.1 client, and `102 Processing`',
    script: { hasHints: true },
    observe: ({ response }) => response?.hints.length,
    skein: 0,
    caddy: 1,
  },
  {
    title: 'Trailers of an HTTP/1.1 task without a `Trailer` header',
    script: { client: 'HTTP/2', ...ok(`${CHUNKED}\r\n1\r\nx\r\n0\r\nX-A: a\r\n\r\n`) },
    observe: ({ response }) => response?.trailers,
    skein: {},
    caddy: { 'x-a': 'a' },
  },
  {
    title: "A space before a header's colon",
    script: ok('X-A : a\r\nContent-Length: 0\r\n\r\n'),
    observe: ({ response }) => response?.headers['x-a'],
    skein: 'a',
    caddy: undefined,
  },
  {
    title: '`Transfer-Encoding: chunked` twice, or `identity`',
    script: ok(`${CHUNKED}${CHUNKED}\r\n0\r\n\r\n`),
    observe: status,
    skein: 200,
    caddy: 502,
  },
];
