/**
 * Frames datagrams with a two-byte length prefix, so that UDP reaches local and remote tasks over the same streams
 * as TCP (MSH10).
 */
import { createSocket } from 'node:dgram';
import { Duplex } from 'node:stream';
import type { Endpoint } from '../conntrack.ts';
import { UdpTranslation, type Visit } from './client-address.ts';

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
export function datagramStream(to: Endpoint, visit?: Visit): Promise<Duplex | undefined> {
  const socket = createSocket(to.address.includes(':') ? 'udp6' : 'udp4');
  let translation: UdpTranslation | undefined;
  const unframer = new Unframer();
  const stream = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      // Without its translation a datagram would look private, so it is dropped.
      const maySend = translation?.renew() ?? true;
      for (const datagram of unframer.take(chunk))
        if (maySend) socket.send(datagram, () => undefined);
      done();
    },
    // UDP has no half-close.
    final: (done) => {
      done();
      stream.destroy();
    },
    destroy: (error, done) => {
      socket.close();
      translation?.close();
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
    socket.once('connect', () => {
      const from = socket.address();
      if (visit?.gateway === from.address) translation = new UdpTranslation(from, to, visit);
      resolve(stream);
    });
    socket.connect(to.port, to.address);
  });
}
