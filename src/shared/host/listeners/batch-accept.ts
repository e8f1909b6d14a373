/**
 * Node.js accepts one connection in each iteration of the event loop. In a thread that is short of CPU the kernel's
 * queue would then grow until every client has given up before its turn (MSH50).
 */
import { createServer, type Server, Socket } from 'node:net';
import { loadFfi } from '../ffi.ts';
import { descriptorOf } from '../socket-options.ts';

/** Limits how long a flood on one port delays other work. */
const BATCH = 64;
/** SOCK_NONBLOCK and SOCK_CLOEXEC. */
const FLAGS = 0o4000 | 0o2000000;
const KEEPALIVE_MS = 60_000;

function openLibc() {
  if (process.platform !== 'linux' || loadFfi() === undefined) return false;
  return loadFfi().dlopen(null, {
    accept4: { arguments: ['i32', 'u64', 'u64', 'i32'], return: 'i32' },
  }).functions;
}

let libc: ReturnType<typeof openLibc> | undefined;

/** Negative if the queue is empty. After any other error, Node.js tries again and reports it. */
function accept(server: Server): number {
  libc ??= openLibc();
  return libc === false ? -1 : libc.accept4(descriptorOf(server), 0n, 0n, FLAGS);
}

/** Its connections have keep-alive and no delay. Its `close` event does not wait for all of them. */
export function createBatchServer(
  onConnection: (socket: Socket) => void,
  { allowHalfOpen = false, pauseOnConnect = false } = {},
): Server {
  const serve = (socket: Socket): void =>
    onConnection(socket.setNoDelay().setKeepAlive(true, KEEPALIVE_MS));
  const options = { allowHalfOpen, pauseOnCreate: pauseOnConnect };
  const server = createServer({ allowHalfOpen, pauseOnConnect }, (first) => {
    serve(first);
    for (let count = 1; count < BATCH; count += 1) {
      const fd = accept(server);
      if (fd < 0) break;
      serve(new Socket({ ...options, fd }));
    }
  });
  return server;
}
