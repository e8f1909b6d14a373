/** A listener's gRPC server, which registers each method by its call type. */
import {
  Server,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServerOptions,
} from '@grpc/grpc-js';
import type { Bound, Gate } from './calls.ts';
import { clientStream } from './client-stream-call.ts';
import { DuplexCall } from './duplex-call.ts';
import { ServerStreamCall } from './server-stream-call.ts';
import type { Implementation } from './service.ts';
import { UnaryCall } from './unary-call.ts';

const same = (bytes: Buffer): Buffer => bytes;

/** gRPC requires a handler for each method, but the interceptor answers instead. */
const answeredBefore = (): never => {
  throw new Error('a unary call bypassed its interceptor');
};

function register(server: Server, bound: Bound): void {
  const { path, requestStream, responseStream } = bound.method;
  if (requestStream && !responseStream) {
    server.register(path, clientStream(bound), same, same, 'clientStream');
  } else {
    server.register(path, answeredBefore, same, same, responseStream ? 'serverStream' : 'unary');
  }
}

/** Answers the calls of these methods; client streams pass through to gRPC's handlers. */
const ownCalls =
  (methods: ReadonlyMap<string, Bound>): ServerInterceptor =>
  (definition, call) => {
    const bound = methods.get(definition.path);
    if (bound === undefined) return new ServerInterceptingCall(call);
    if (bound.method.requestStream) return new DuplexCall(bound, call);
    return bound.method.responseStream
      ? new ServerStreamCall(bound, call)
      : new UnaryCall(bound, call);
  };

/** A server for these services that is not bound to a port. */
export function grpcServer(
  services: readonly Implementation[],
  gate: Gate,
  options: ServerOptions,
): Server {
  const all = services.flatMap(({ methods }) => methods.map((row): Bound => ({ ...row, gate })));
  const own = all.filter(({ method }) => !method.requestStream || method.responseStream);
  const interceptor = ownCalls(new Map(own.map((bound) => [bound.method.path, bound])));
  const server = new Server({ ...options, interceptors: [interceptor] });
  for (const bound of all) register(server, bound);
  return server;
}
