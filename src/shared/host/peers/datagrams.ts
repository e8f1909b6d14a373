/**
 * Datagrams as a stream, each after two bytes of its length: so UDP takes the same ways to a task as TCP
 * does, also to other nodes (MSH10).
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

/** Finds the datagrams in what arrives, however it is cut. */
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

/** A socket of its own to where a task takes datagrams; its errors end the stream. */
export function datagramStream(host: string, port: number): Promise<Duplex | undefined> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  const unframer = new Unframer();
  const stream = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      for (const datagram of unframer.take(chunk)) socket.send(datagram, () => undefined);
      done();
    },
    // Nobody ends a conversation of datagrams by halves.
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
      // Whoever reads too slowly loses some, as from a network.
      if (stream.readableLength < stream.readableHighWaterMark) stream.push(framed(datagram));
    });
    socket.connect(port, host, () => resolve(stream));
  });
}
