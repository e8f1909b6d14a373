/**
 * The steps common to all call types: routing, authorisation, decoding, and converting errors to
 * statuses.
 */
import type { PeerCertificate } from 'node:tls';
import type { Metadata } from '@grpc/grpc-js';
import { WireError } from '../../../shared/wire/runtime.ts';
import type { Log } from '../../log.ts';
import type { Caller, Header, Peer } from './authorise.ts';
import type { RequestQueue } from './request-queue.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { statusOf } from './status.ts';
import type { LiveCalls } from './live-calls.ts';
import {
  type AnyHandler,
  type Relay,
  type RelayContext,
  type Requests,
  requestsFrom,
} from './service.ts';
import { Encoded, type Method } from '../../../shared/rpc/service.ts';

/** The part of a gRPC call that all call types share. */
export type RawCall = {
  readonly metadata: Metadata;
  getPeer(): string;
  getAuthContext(): { readonly sslPeerCertificate?: PeerCertificate };
};

/** A listener's policy and state for its calls. */
export type Gate = {
  /** Returns the caller, or throws an RpcError if it is not authorised. */
  readonly admit: (call: RawCall, method: Method) => Caller;
  /** Runs before any of the request is read. Throws an RpcError for a call that no manager would admit. */
  readonly screen?: ((call: RawCall, method: Method) => void) | undefined;
  readonly refusesCompression?: boolean;
  /** The remote end of the call's connection. */
  readonly peer: (call: RawCall) => Peer;
  /** `undefined`: handle the call here. */
  readonly route: (method: Method) => Relay | undefined;
  /** The calls being answered. */
  readonly calls: LiveCalls;
  /** The queue of received calls. */
  readonly line: RequestQueue;
  readonly log: Log;
};

/** A method with its handler, on a listener. */
export type Bound = { readonly method: Method; readonly handler: AnyHandler; readonly gate: Gate };

/** A status that says why a call failed. */
export type Failure = { code: number; details: string; name: string; message: string };

export function failure(error: unknown, { method, gate }: Bound): Failure {
  const { code, text, expected } = statusOf(error);
  if (!expected) {
    gate.log.warn({ method: method.path, error }, 'an RPC failed with an unexpected error');
  }
  return { code, details: text, name: 'RpcError', message: text };
}

export const toBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

export function encode(method: Method, message: unknown): Buffer {
  return toBuffer(message instanceof Encoded ? message.bytes : method.response.encode(message));
}

export function decode(method: Method, bytes: Buffer): unknown {
  try {
    return method.request.decode(bytes);
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    throw new RpcError(Code.INTERNAL, `grpc: error unmarshalling request: ${error.message}`);
  }
}

export const decoded = (method: Method, requests: AsyncIterable<Buffer>): Requests<unknown> =>
  requestsFrom(async function* () {
    for await (const bytes of requests) yield { message: decode(method, bytes), bytes };
  });

/** Reads a call's request headers. */
export const headerOf =
  (call: RawCall): Header =>
  (name) =>
    call.metadata.get(name).map(String);

export async function* one(bytes: Buffer): AsyncGenerator<Buffer, void> {
  yield bytes;
}

/** Answers a call through a relay; `undefined` if it succeeds without a message. */
export async function relayed(
  relay: Relay,
  { method, gate }: Bound,
  call: RawCall,
  rest: Omit<RelayContext, 'header' | 'peer'> & { readonly requests: AsyncIterable<Buffer> },
): Promise<Buffer | undefined> {
  const { requests, ...context } = rest;
  const all = { header: headerOf(call), peer: gate.peer(call), ...context };
  const bytes = await relay.relay(method, requests, all);
  return bytes === undefined ? undefined : toBuffer(bytes);
}
