/** Refuses calls before gRPC runs their handlers, which it does only after it has read a single request whole. */
import {
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  type ServerListener,
  status,
} from '@grpc/grpc-js';
import { type Bound, failure } from './calls.ts';

const isStatus = (code: number): code is status => code in status;

function screener(bound: Bound, call: ServerInterceptingCallInterface): ServerListener {
  const { method, gate } = bound;
  const refuse = (what: string): void => {
    const kind = method.responseStream ? 'server streaming' : 'unary';
    const details = `${what} for the ${kind} method ${method.path}`;
    call.sendStatus({ code: status.UNIMPLEMENTED, details });
  };
  const onReceiveMetadata: ServerListener['onReceiveMetadata'] = (metadata, next) => {
    try {
      gate.screen?.(
        { metadata, getPeer: () => call.getPeer(), getAuthContext: () => call.getAuthContext() },
        method,
      );
    } catch (error) {
      const { code, details } = failure(error, bound);
      return call.sendStatus({ code: isStatus(code) ? code : status.UNKNOWN, details });
    }
    // gRPC starts a decompressor for each message of a frame at once. It has moved the header to a
    // private field by now. listener.test.ts fails without it.
    if (gate.refusesCompression === true && Reflect.get(call, 'incomingEncoding') !== 'identity') {
      return refuse('Received a compressed request without a certificate');
    }
    next(metadata);
  };
  if (method.requestStream) return { onReceiveMetadata };
  // gRPC checks the count too, but its errors call a unary method a streaming one.
  let hasRequest = false;
  return {
    onReceiveMetadata,
    onReceiveMessage: (message, next) => {
      if (hasRequest) return refuse('Received a second request message');
      hasRequest = true;
      next(message);
    },
    onReceiveHalfClose: (next) => (hasRequest ? next() : refuse('Received no request message')),
  };
}

/** The interceptor of a server that has exactly these methods. */
export function screening(methods: readonly Bound[]): ServerInterceptor {
  const byPath = new Map(methods.map((bound) => [bound.method.path, bound]));
  return ({ path }, call) =>
    new ServerInterceptingCall(call, { start: (next) => next(screener(byPath.get(path)!, call)) });
}
