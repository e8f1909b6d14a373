/** The sender's connection to a receiver. It is not the mesh's, so a transfer never delays a task's traffic. */
import { once } from 'node:events';
import { type ClientHttp2Session, connect } from 'node:http2';
import type { Duplex } from 'node:stream';
import tls from 'node:tls';
import * as v from 'valibot';
import { whyOf } from '../../shared/kit/why.ts';
import { widenConnection, WINDOW_BYTES } from '../../shared/host/flow-control.ts';
import type { ShownIdentity } from '../../shared/host/peers/peer-server.ts';
import { nodeOf, type Peer } from '../../shared/host/peers/peers.ts';
import { VOLUMES_PATH } from '../../shared/host/peers/volume-relay.ts';
import { SILENCE, watchSession } from '../../shared/host/silence-watch.ts';
import { lineOf, readLine, type PeerRequest, TransferResponse } from './transfer-protocol.ts';

const CONNECT_MS = 10_000;
/** A response may wait for the receiver's disk. */
const RESPONSE_MS = 30 * 60_000;

export class PeerConnection implements Disposable {
  readonly #session: ClientHttp2Session;
  readonly #socket: tls.TLSSocket;
  readonly #connecting: NodeJS.Timeout;
  #failure: Error | undefined;

  constructor({ nodeId, address }: Peer, { clusterId, ...secrets }: ShownIdentity) {
    const url = new URL(`https://${address}`);
    const socket = (this.#socket = tls.connect({
      ...secrets,
      host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
      port: url.port === '' ? 443 : Number(url.port),
      ALPNProtocols: ['h2'],
      minVersion: 'TLSv1.3',
      servername: nodeId,
      checkServerIdentity: (_name, certificate) =>
        nodeOf(certificate, clusterId) === nodeId
          ? undefined
          : new Error('a different node responded at that address'),
    }));
    const session = (this.#session = connect(url, {
      createConnection: () => socket,
      settings: { enablePush: false, initialWindowSize: WINDOW_BYTES.wide },
    }));
    session.on('error', (error: Error) => (this.#failure ??= error));
    const silent = (): Error => (this.#failure ??= new Error('the node does not respond'));
    this.#connecting = setTimeout(() => socket.destroy(silent()), CONNECT_MS);
    session.once('connect', () => {
      clearTimeout(this.#connecting);
      if (session.destroyed) return;
      widenConnection(session);
      watchSession(session, socket, SILENCE, silent).begin();
    });
  }

  /** Why the connection has broken, if it has. */
  get failure(): string | undefined {
    if (this.#failure !== undefined) return whyOf(this.#failure);
    return this.#session.destroyed ? 'the connection was closed' : undefined;
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#connecting);
    this.#session.destroy();
    if (this.#socket.connecting) this.#socket.destroy();
  }

  async ask(request: PeerRequest, signal: AbortSignal): Promise<TransferResponse> {
    const { stream, response } = await this.open(request, signal);
    stream.destroy();
    return response;
  }

  /** The stream stays open after the response. */
  async open(
    request: PeerRequest,
    signal: AbortSignal,
  ): Promise<{ stream: Duplex; response: TransferResponse }> {
    const stream = this.#session.request({ ':method': 'POST', ':path': VOLUMES_PATH }, { signal });
    using _ = setTimeout(() => stream.destroy(), RESPONSE_MS);
    const closed = new AbortController();
    // The reads below notice the close that follows an error.
    stream.on('error', () => undefined).once('close', () => closed.abort());
    try {
      stream.write(lineOf(request));
      const [headers] = await once(stream, 'response', { signal: closed.signal });
      if (headers[':status'] !== 200) return { stream, response: { isUnknown: true } };
      return { stream, response: v.parse(TransferResponse, JSON.parse(await readLine(stream))) };
    } catch (cause) {
      stream.destroy();
      signal.throwIfAborted();
      throw new Error(this.failure ?? 'the connection was closed', { cause });
    }
  }
}
