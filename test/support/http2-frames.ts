/** One end of an HTTP/2 connection, written by hand where a test needs frames in an exact order. */
import { once } from 'node:events';
import type { TLSSocket } from 'node:tls';
import { reset } from '../../src/shared/host/socket-options.ts';

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const TYPE = { settings: 4, ping: 6, goaway: 7, unknown: 0xff } as const;
const TLS_RECORD_BYTES = 16 << 10;
const PING_DATA = Buffer.from('skein-ok');

function frame(type: number, payload: Uint8Array = Buffer.alloc(0)): Buffer {
  const header = Buffer.of(0, 0, 0, type, 0, 0, 0, 0, 0);
  header.writeUIntBE(payload.length, 0, 3);
  return Buffer.concat([header, payload]);
}

/** Resolves when the other end has answered a ping. */
export async function beginHttp2(socket: TLSSocket, role: 'client' | 'server'): Promise<void> {
  if (role === 'client') socket.write(PREFACE);
  socket.write(Buffer.concat([frame(TYPE.settings), frame(TYPE.ping, PING_DATA)]));
  let received = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => (received = Buffer.concat([received, chunk])));
  while (!received.includes(PING_DATA)) await once(socket, 'data');
}

/**
 * Sends a ping and GOAWAY, and resets the connection, as a process does that exits. If the other end runs in this
 * thread, it reads the frames only after the reset, so its replies fail.
 */
export function resetAfterGoaway(socket: TLSSocket, code = 0): void {
  const goaway = frame(TYPE.goaway, Buffer.of(0, 0, 0, 0, 0, 0, 0, code));
  // This frame is ignored. It puts the others into separate TLS records, which are answered separately.
  const filler = frame(TYPE.unknown, Buffer.alloc(TLS_RECORD_BYTES));
  socket.write(Buffer.concat([frame(TYPE.ping, PING_DATA), filler, goaway]));
  reset(socket);
}
