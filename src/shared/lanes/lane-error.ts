/** The error type of lanes. */

/**
 * - `MESSAGE_TOO_LONG`: the encoded message exceeds the lane's limit; nothing was sent.
 * - `NOT_ENCODABLE`: msgpack cannot encode the message; nothing was sent.
 * - `OVERRUN`: the producer continued far beyond `full`; the message was not queued.
 * - `FRAME_TOO_LONG`, `NOT_DECODABLE`: the peer sent garbage; the lane must be dropped.
 */
export type LaneErrorCode =
  | 'MESSAGE_TOO_LONG'
  | 'NOT_ENCODABLE'
  | 'OVERRUN'
  | 'FRAME_TOO_LONG'
  | 'NOT_DECODABLE';

export class LaneError extends Error {
  override readonly name = 'LaneError';
  readonly code: LaneErrorCode;

  constructor(code: LaneErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
