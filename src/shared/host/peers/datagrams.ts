/**
 * Frames datagrams with a two-byte length prefix, so that UDP reaches local and remote tasks over the same streams
 * as TCP (MSH10).
 */
import { createSocket } from 'node:dgram';
import { Duplex } from 'node:stream';

const HEAD_BYTES = 2;

export function framed(datagram: Buffer): Buffer {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + datagram.length);
  frame.writeUInt16BE(datagram.length);
  datagram.copy(frame, HEAD_BYTES);
  return frame;
}

/** Reassembles datagrams from arbitrary chunks. */
export class Unframer {
  #rest: Buffer = Buffer.alloc(0);

  *take(chunk: Buffer): Generator<Buffer, void> {
    let data = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    while (data.length >= HEAD_BYTES) {
      const end = HEAD_BYTES + data.readUInt16BE();
      if (data.length < end) break;
      yield data.subarray(HEAD_BYTES, end);
      data = data.subarray(end);
    }
    this.#rest = data;
  }
}

/** A stream over a dedicated UDP socket to a task. A socket error ends the stream. */
export function datagramStream(host: string, port: number): Promise<Duplex | undefined> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  const unframer = new Unframer();
  const stream = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      for (const datagram of unframer.take(chunk)) socket.send(datagram, () => undefined);
      done();
    },
    // UDP has no half-close.
    final: (done) => {
      done();
      stream.destroy();
    },
    destroy: (error, done) => {
      socket.close();
      done(error);
    },
  });
  stream.on('error', () => undefined);
  return new Promise((resolve) => {
    socket.on('error', () => {
      resolve(undefined);
      stream.destroy();
    });
    socket.on('message', (datagram) => {
      // Drop datagrams if the reader is too slow, as a network would.
      if (stream.readableLength < stream.readableHighWaterMark) stream.push(framed(datagram));
    });
    socket.connect(port, host, () => resolve(stream));
  });
}
