/** The handlers that gRPC runs for the four kinds of calls. */
import type { Writable } from 'node:stream';
import { type sendUnaryData, type Server, status } from '@grpc/grpc-js';
import type * as grpc from '@grpc/grpc-js';
import { Encoded, type Method } from '../../../shared/rpc/service.ts';
import { CallSink, requestsOf } from './call-streams.ts';
import {
  type Bound,
  decode,
  decoded,
  encode,
  failure,
  one,
  type RawCall,
  relayed,
} from './calls.ts';
import type { LiveCall } from './live-calls.ts';
import { isPrompt } from './request-queue.ts';

type Call = RawCall & { on(event: 'cancelled', listener: () => void): unknown };
type Requests = Buffer | AsyncIterable<Buffer>;
/** The encoded response, or `undefined` for success without a message. */
type Answer = Buffer | undefined;

/** A call in progress, with the output of its kind. */
type Exchange = {
  readonly bound: Bound;
  readonly call: Call;
  readonly live: LiveCall;
  readonly sink?: CallSink;
  readonly succeed: (answer: Answer) => void;
  readonly fail: (error: unknown) => void;
};

/** Tracks a call until gRPC's `cancelled` event, which fires however a call ends. */
function track({ gate }: Bound, call: Call): LiveCall {
  const live = gate.calls.begin();
  live.metadata = call.metadata;
  call.on('cancelled', () => gate.calls.end(live));
  return live;
}

function withResponse(bound: Bound, call: Call, respond: sendUnaryData<Buffer>): Exchange {
  const live = track(bound, call);
  const succeed = (bytes: Answer): void =>
    respond(bytes === undefined ? { code: status.OK, details: 'OK' } : null, bytes);
  const fail = (error: unknown): void => {
    // An upload that the listener's stop cuts off ends with its connection, as Unavailable.
    if (!live.over || !bound.method.requestStream) respond(failure(error, bound));
  };
  return { bound, call, live, succeed, fail };
}

function withResponseStream(bound: Bound, call: Call & Writable): Exchange {
  const live = track(bound, call);
  const succeed = (): void => {
    if (!live.over) call.end();
  };
  const fail = (error: unknown): void => {
    if (!live.over) call.emit('error', failure(error, bound));
  };
  return { bound, call, live, sink: new CallSink(bound.method, live, call), succeed, fail };
}

function isStillAuthorised({ bound, call, fail }: Exchange): boolean {
  try {
    bound.gate.admit(call, bound.method);
    return true;
  } catch (error) {
    fail(error);
    return false;
  }
}

const encoded = (method: Method, response: unknown): Answer =>
  method.responseStream || response === undefined ? undefined : encode(method, response);

// Not async, like everything up to the handler: the frame would keep the request alive for as
// long as a stream is open.
function answerHere(exchange: Exchange, requests: Requests): Answer | Promise<Answer> {
  const { method, handler, gate } = exchange.bound;
  const caller = gate.admit(exchange.call, method);
  const input = Buffer.isBuffer(requests) ? decode(method, requests) : decoded(method, requests);
  const response = handler(input, caller, exchange.sink ?? exchange.live);
  if (response instanceof Promise) return response.then((message) => encoded(method, message));
  return encoded(method, response);
}

const noWrite = (): Promise<void> => Promise.reject(new Error('this call has no response stream'));

function route(exchange: Exchange, requests: Requests): Answer | Promise<Answer> {
  const { bound, call, live, sink } = exchange;
  const { method, gate } = bound;
  // Duplex calls are never relayed to the leader.
  const relay = method.requestStream && method.responseStream ? undefined : gate.route(method);
  if (relay === undefined) return answerHere(exchange, requests);
  return relayed(relay, bound, call, {
    requests: Buffer.isBuffer(requests) ? one(requests) : requests,
    signal: live.signal,
    write: sink === undefined ? noWrite : (bytes) => sink.write(new Encoded(bytes)),
    here: async () => answerHere(exchange, requests),
  });
}

function start(exchange: Exchange, requests: Requests): void {
  const { live, sink, succeed, fail } = exchange;
  if (sink !== undefined) live.stream = { isStillAuthorised: () => isStillAuthorised(exchange) };
  try {
    const answer = route(exchange, requests);
    if (answer instanceof Promise) answer.then(succeed, fail);
    else succeed(answer);
  } catch (error) {
    fail(error);
  }
}

/** gRPC keeps a single request until its call ends, and that pins a page which many small buffers share. */
type Box = Buffer[];
const boxed = (bytes: Buffer): Box => [bytes];
const same = (bytes: Buffer): Buffer => bytes;

function enqueue(exchange: Exchange, box: Box): void {
  const { bound, live } = exchange;
  bound.gate.line.add(() => {
    if (!live.over) start(exchange, box.pop()!);
  }, isPrompt(bound.method));
}

/** Registers a method. Its messages stay bytes, because a relay forwards them unread. */
export function register(server: Server, bound: Bound): void {
  const { path, requestStream, responseStream } = bound.method;
  const unary: grpc.handleUnaryCall<Box, Buffer> = (call, respond) =>
    enqueue(withResponse(bound, call, respond), call.request);
  const serverStream: grpc.handleServerStreamingCall<Box, Buffer> = (call) =>
    enqueue(withResponseStream(bound, call), call.request);
  const clientStream: grpc.handleClientStreamingCall<Buffer, Buffer> = (call, respond) => {
    const exchange = withResponse(bound, call, respond);
    start(exchange, requestsOf(call, exchange.live));
  };
  const duplex: grpc.handleBidiStreamingCall<Buffer, Buffer> = (call) => {
    const exchange = withResponseStream(bound, call);
    start(exchange, requestsOf(call, exchange.live));
  };
  if (requestStream && responseStream) server.register(path, duplex, same, same, 'bidi');
  else if (requestStream) server.register(path, clientStream, same, same, 'clientStream');
  else if (responseStream) server.register(path, serverStream, same, boxed, 'serverStream');
  else server.register(path, unary, same, boxed, 'unary');
}
