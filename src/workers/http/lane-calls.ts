/** Calls to the manager over the lane, as bytes. The main side is src/main/runtime/node/http/thread-calls.ts. */
import {
  type CallMessage,
  Caller,
  type ReplyMessage,
  threadStopped,
} from '../../shared/lanes/calls.ts';
import type { ManagerCalls } from '../../shared/lanes/http.ts';
import type { Sender } from '../../shared/lanes/lane.ts';
import type { CallOptions } from '../../shared/rpc/service.ts';

type LaneCallOptions = CallOptions & {
  /** The further messages of a client stream. The next one is read when the manager has taken the last. */
  readonly input?: AsyncIterable<Uint8Array>;
};

export type Calls = {
  /**
   * Starts at the first read. A reader that stops early cancels the call.
   *
   * @param request the message, or all messages of a client stream
   * @throws RpcError
   */
  call(
    path: string,
    request: Uint8Array | readonly Uint8Array[],
    options: LaneCallOptions,
  ): AsyncGenerator<Uint8Array, void>;
};

export class LaneCalls implements Calls {
  readonly #caller: Caller<ManagerCalls>;

  constructor(lane: Sender<CallMessage>) {
    this.#caller = new Caller(lane, () => threadStopped('HTTP'));
  }

  /** The number of calls in progress. */
  get size(): number {
    return this.#caller.size;
  }

  receive(reply: ReplyMessage): void {
    this.#caller.receive(reply);
  }

  /** With the rights of the control socket. */
  readonly call: Calls['call'] = (...call) => this.#call(undefined, ...call);

  /** Calls that the manager authorises by this API token. */
  withToken(bearer: string): Calls {
    return { call: (...call) => this.#call(bearer, ...call) };
  }

  #call(
    bearer: string | undefined,
    ...[path, requests, options]: Parameters<Calls['call']>
  ): AsyncGenerator<Uint8Array, void> {
    const [request = new Uint8Array(), ...rest] = [requests].flat();
    const metadata = Object.entries(options.metadata ?? {}).flatMap(([name, values]) =>
      [values].flat().map((value) => [name, value] as const),
    );
    const moreRequests = options.input === undefined ? rest : undefined;
    return this.#caller.stream('rpc', { path, request, moreRequests, bearer, metadata }, options);
  }

  /** The store's index, which includes every write acknowledged before this call. @throws RpcError */
  storeIndex(signal: AbortSignal): Promise<number> {
    return this.#caller.call('storeIndex', undefined, { signal });
  }
}
