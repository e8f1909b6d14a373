/** Carries out the main thread's transfers, and passes its connections and answers to the endpoint. */
import { whyOf, isDiskFull } from '../../shared/kit/why.ts';
import { Responder } from '../../shared/lanes/calls.ts';
import type {
  Blob,
  Destination,
  FromImages,
  ImagesCalls,
  ToImages,
  TransferFailure,
} from '../../shared/lanes/images.ts';
import { adopt } from '../../shared/host/adopt.ts';
import { writeBlobFile } from './blob-file.ts';
import { Endpoint } from './endpoint.ts';
import { CorruptBlob, unpack } from './unpack.ts';

class Aborted extends Error {
  override readonly message = 'the transfer was aborted';
}

function failureOf(error: unknown, to: Destination): TransferFailure {
  if (error instanceof CorruptBlob) return { kind: 'corrupt', text: error.message };
  const isDisk = to.kind === 'file' && !(error instanceof Aborted);
  if (isDisk && isDiskFull(error)) return { kind: 'full', text: whyOf(error) };
  return { kind: isDisk ? 'disk' : 'aborted', text: whyOf(error) };
}

export class ImagesHost {
  readonly #send: (message: FromImages) => void;
  readonly #endpoint: Endpoint;
  readonly #calls: Responder<ImagesCalls>;

  constructor(send: (message: FromImages) => boolean) {
    this.#send = send;
    this.#endpoint = new Endpoint(send);
    this.#calls = new Responder<ImagesCalls>(
      { send },
      {
        transfer: ({ blob, to }, call) =>
          this.#deliver(blob, to, call.input()).then(
            () => undefined,
            (error: unknown) => failureOf(error, to),
          ),
      },
      { cancelled: () => new Aborted() },
    );
  }

  handle(message: ToImages): void {
    switch (message.t) {
      case 'call':
        this.#calls.receive(message);
        break;
      case 'connection':
        this.#adopt(message.id, message.fd);
        break;
      case 'manifest':
        this.#endpoint.sendManifest(message.request, message.mediaType, message.json);
        break;
      case 'refuse':
        this.#endpoint.refuse(message.request, message.status, message.text);
        break;
    }
  }

  async close(): Promise<void> {
    this.#endpoint.close();
    await this.#calls.abortAll();
  }

  #adopt(id: number, fd: number): void {
    const socket = adopt(fd);
    this.#send({ t: 'adopted', id });
    if (socket === undefined) return this.#send({ t: 'closed', id });
    socket.once('close', () => this.#send({ t: 'closed', id }));
    this.#endpoint.serve(socket);
  }

  #deliver(blob: Blob, to: Destination, source: AsyncIterable<Uint8Array>): Promise<void> {
    if (to.kind === 'file') return writeBlobFile(source, blob, to.path);
    if (to.kind === 'response') return this.#endpoint.sendBlob(to.request, source, blob);
    return unpack(source, blob);
  }
}
