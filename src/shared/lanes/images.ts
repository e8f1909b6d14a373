/**
 * The lane of the images thread, which decompresses and hashes blobs, writes them to disk, and serves them to
 * Docker Engine. A *transfer* carries one compressed blob from the main thread to a destination.
 */
import type { CallMessage, ReplyMessage } from './calls.ts';

export type Blob = { readonly digest: string; readonly size: number };

export type Destination =
  /** The compressed bytes become this file, once they are verified and synced. */
  | { readonly kind: 'file'; readonly path: string }
  /** The uncompressed bytes are the response to a request. */
  | { readonly kind: 'response'; readonly request: number }
  /** The bytes are only verified. */
  | { readonly kind: 'none' };

/** `corrupt`: the bytes are not the blob. `disk`: the file cannot be written. */
export type TransferFailure = {
  readonly kind: 'corrupt' | 'disk' | 'full' | 'aborted';
  readonly text: string;
};

export type ImagesCalls = {
  /** The call's input is the compressed blob. */
  transfer(request: { readonly blob: Blob; readonly to: Destination }): TransferFailure | undefined;
};

/** The suffix of a file that is being written. */
export const PARTIAL = '.partial';

export type ToImages =
  | CallMessage
  /** A connection to the endpoint. The main thread closes its descriptor at `adopted`. */
  | { readonly t: 'connection'; readonly id: number; readonly fd: number }
  | {
      readonly t: 'manifest';
      readonly request: number;
      readonly mediaType: string;
      readonly json: Uint8Array;
    }
  | {
      readonly t: 'refuse';
      readonly request: number;
      readonly status: number;
      readonly text: string;
    };

/** Answered with `manifest`, `refuse` or a transfer. */
export type ImageRequest = {
  readonly t: 'request';
  readonly request: number;
  readonly kind: 'manifest' | 'blob';
  readonly digest: string;
};

export type FromImages =
  | ImageRequest
  | ReplyMessage
  | { readonly t: 'adopted'; readonly id: number }
  | { readonly t: 'closed'; readonly id: number };
