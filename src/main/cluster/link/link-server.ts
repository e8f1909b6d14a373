/** The gRPC server that a node runs on its links. Every caller is the manager at the other end. */
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { destroyAfterReset } from '../../../shared/host/socket-options.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { Log } from '../../log.ts';
import type { Caller } from '../rpc/authorise.ts';
import type { Gate, RawCall } from '../rpc/calls.ts';
import { LINK } from '../rpc/connection.ts';
import { GrpcServer } from '../rpc/grpc-server.ts';
import { LiveCalls } from '../rpc/live-calls.ts';
import { RequestQueue } from '../rpc/request-queue.ts';
import type { Implementation } from '../rpc/service.ts';

export class LinkServer {
  readonly #grpc: GrpcServer;
  readonly #calls = new LiveCalls();
  /** By the object that stands in for a connection's certificate: gRPC passes nothing else to a call. */
  readonly #callers = new WeakMap<Partial<PeerCertificate>, Caller>();

  constructor(services: readonly Implementation[], log: Log) {
    const gate: Gate = {
      admit: (call) => this.#callerOf(call),
      peer: (call) => ({ identity: this.#callerOf(call), address: call.getPeer() }),
      route: () => undefined,
      calls: this.#calls,
      line: new RequestQueue(),
      log,
    };
    this.#grpc = new GrpcServer(services, gate, {
      'grpc.max_receive_message_length': LINK.messageBytesMax,
      'grpc.max_send_message_length': LINK.messageBytesMax,
      'grpc.enable_channelz': 0,
    });
  }

  /** Answers calls on the socket, whose peer was verified as `manager`. */
  serve(socket: TLSSocket, manager: Caller): void {
    const certificate = { raw: Buffer.alloc(0) };
    this.#callers.set(certificate, manager);
    socket.authorized = true;
    Object.defineProperty(socket, 'getPeerCertificate', { value: () => certificate });
    // TCP keepalive finds a lost host sooner. This one finds a manager that hangs.
    this.#grpc.serve(socket, { isWide: true, keepaliveMs: LINK.keepaliveMs });
    // The manager may give up while this process is frozen.
    destroyAfterReset(socket);
  }

  stop(): void {
    this.#calls.endAll();
    this.#grpc.server.forceShutdown();
  }

  #callerOf(call: RawCall): Caller {
    const certificate = call.getAuthContext().sslPeerCertificate;
    const caller = certificate && this.#callers.get(certificate);
    if (caller !== undefined) return caller;
    throw new RpcError(Code.PERMISSION_DENIED, 'only managers can call a node');
  }
}
