/**
 * The loads of test/e2e/overload.test.ts. As a program, `loads.ts INDEX ADDRESS` puts one on the test's own node,
 * prints a line, and keeps its connections until its input ends.
 */
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { budgetBytes } from '../../src/shared/host/memory-budget.ts';
import { COST } from '../../src/workers/edge/connection-account.ts';
import { frame } from '../../src/main/cluster/rpc/frames.ts';
import { CONNECTION_BYTES } from '../../src/shared/host/metered-connections.ts';

export const NODE_BYTES = 512 << 20;
export const SITE = { host: 'site.test', published: 8080 } as const;

export type Load = {
  readonly name: string;
  /** How many of these the node has room for. It gets ten times as many. */
  readonly limit: number;
  /** Opens one connection or request. Resolves once the node has it, or has refused it. */
  readonly open: (host: string) => Promise<unknown>;
  /** The code of the problem that it causes. */
  readonly problem?: string;
  /** It goes to a worker of the same size, which forwards it to the manager's task. */
  readonly isForwarded?: boolean;
};

const AT_ONCE = 50;
const STREAMS = 200;
/** At least this much waits in the node for a client that does not read. */
const UNREAD_BYTES = 384 << 10;

const room = (part: Parameters<typeof budgetBytes>[0], bytes: number): number =>
  Math.ceil(budgetBytes(part, NODE_BYTES) / bytes);

const settled = (emitter: NodeJS.EventEmitter, event: string): Promise<unknown> =>
  new Promise(
    (resolve) => void emitter.once(event, resolve).on('error', resolve).once('close', resolve),
  );

const secure = (host: string, port: number, protocol: string): Socket =>
  connectTls({
    host,
    port,
    servername: SITE.host,
    ALPNProtocols: [protocol],
    rejectUnauthorized: false,
  });

const silent = (port: number) => (host: string) => settled(connect(port, host).resume(), 'connect');

function send(socket: Socket, text: string, event = 'readable'): Promise<unknown> {
  socket.write(text);
  return settled(socket, event);
}

const get = (path: string, more = ''): string =>
  `GET ${path} HTTP/1.1\r\nHost: ${SITE.host}\r\n${more}\r\n`;

let shared: { readonly session: ClientHttp2Session; streams: number } | undefined;

/** The same connection for many streams in a row. */
function sessionTo(host: string, port: number): ClientHttp2Session {
  if (
    shared === undefined ||
    shared.streams === STREAMS ||
    shared.session.closed ||
    shared.session.destroyed
  ) {
    const session = connectHttp2(`https://${SITE.host}`, {
      createConnection: () => secure(host, port, 'h2'),
      maxSessionMemory: 1000,
    });
    shared = { session: session.on('error', () => session.destroy()), streams: 0 };
  }
  shared.streams += 1;
  return shared.session;
}

const download = (host: string) =>
  settled(sessionTo(host, 443).request({ ':path': '/endless' }), 'response');

function upload(host: string, body: Buffer): Promise<unknown> {
  const stream = sessionTo(host, 443).request({ ':method': 'POST', ':path': '/stalled' });
  stream.write(body);
  return settled(stream, 'response');
}

const LARGE = Buffer.alloc(4 << 20);
const unread = { limit: room('proxy', UNREAD_BYTES), problem: 'overloaded' };

/** As many calls as one connection may have, each without its last byte. */
async function unfinishedCalls(host: string): Promise<void> {
  const socket = secure(host, 2377, 'h2');
  const session = connectHttp2(`https://${SITE.host}`, { createConnection: () => socket });
  const body = frame(LARGE.subarray(0, 30_000)).subarray(0, -1);
  for (let count = 0; count < 8; count += 1) {
    const stream = session.request({
      ':method': 'POST',
      ':path': '/docker.swarmkit.v1.CA/GetRootCACertificate',
      'content-type': 'application/grpc',
    });
    stream.on('error', () => stream.destroy()).write(body);
  }
  await settled(session, 'remoteSettings');
}

/** Three TLS records of a ClientHello that announces 128 KiB. */
const HELLO = `\x16\x03\x01\x40\0${'\x01\x02'.padEnd(1 << 14, '\0')}`.repeat(3);

const CLUSTER_PORTS = [
  { port: 2377, limit: room('rpc', CONNECTION_BYTES.plain) },
  { port: 7947, limit: room('mesh', CONNECTION_BYTES.tls) },
  { port: 7950, limit: room('api', CONNECTION_BYTES.tls) },
];

export const LOADS: readonly Load[] = [
  { ...unread, name: 'unread HTTP/2 downloads', open: download },
  {
    ...unread,
    name: 'unread HTTP/2 downloads through another node',
    open: download,
    isForwarded: true,
  },
  {
    ...unread,
    name: 'unread HTTP/1.1 downloads',
    open: (host) => send(secure(host, 443, 'http/1.1'), get('/endless')),
  },
  {
    ...unread,
    name: 'unread WebSockets on port 80',
    open: (host) =>
      send(connect(80, host), get('/plain', 'Connection: Upgrade\r\nUpgrade: websocket\r\n')),
  },
  {
    ...unread,
    name: 'uploads that the task does not read',
    open: (host) => upload(host, LARGE),
  },
  {
    name: 'unfinished uploads',
    limit: room('proxy', COST.request),
    open: (host) => upload(host, LARGE.subarray(0, 1)),
  },
  {
    name: 'unfinished headers on port 80',
    limit: room('proxy', 96 << 10),
    open: (host) => send(connect(80, host), get('/', `Cookie: ${'x'.repeat(30_000)}`), 'connect'),
  },
  {
    name: 'silent connections to port 80',
    limit: room('proxy', COST.socket),
    open: silent(80),
  },
  {
    name: 'silent connections to port 443',
    limit: room('proxy', COST.socket + COST.tls),
    open: silent(443),
  },
  {
    name: 'idle HTTPS connections',
    limit: room('proxy', COST.socket + COST.tls),
    open: (host) => send(secure(host, 443, 'http/1.1'), get('/'), 'data'),
  },
  {
    name: 'unread downloads from a published port',
    limit: room('ports', UNREAD_BYTES),
    open: (host) => send(connect(SITE.published, host), get('/endless')),
    problem: 'port-at-limit',
  },
  {
    name: 'silent connections to a published port',
    limit: room('ports', COST.socket),
    open: silent(SITE.published),
  },
  ...CLUSTER_PORTS.flatMap(({ port, limit }): Load[] => [
    {
      name: `silent connections to port ${port}`,
      limit,
      open: silent(port),
    },
    {
      name: `unfinished handshakes on port ${port}`,
      limit,
      open: (host) => send(connect(port, host).resume(), HELLO, 'connect'),
    },
  ]),
  {
    name: 'connections with unfinished calls on port 2377',
    limit: room('rpc', 256 << 10),
    open: unfinishedCalls,
  },
  {
    name: 'unfinished headers on port 7950',
    limit: room('api', CONNECTION_BYTES.tls),
    open: (host) =>
      send(
        secure(host, 7950, 'http/1.1').resume(),
        get('/', `Cookie: ${'x'.repeat(15_000)}`),
        'secureConnect',
      ),
  },
];

if (import.meta.main) {
  const [index, host] = process.argv.slice(2);
  const load = LOADS[Number(index)];
  if (load === undefined || host === undefined) throw new Error('usage: loads.ts INDEX ADDRESS');
  process.stdin.resume().on('end', () => process.exit());
  let left = 10 * load.limit;
  const work = async (): Promise<void> => {
    while ((left -= 1) >= 0) await load.open(host);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  process.stdout.write('opened\n');
}
