/**
 * Makes responses from this manager's local state linearizable. A read waits until that state has
 * every write that any manager acknowledged before the read arrived. A refused write is a read too,
 * so the refusal waits until the state that caused it is committed and a majority has confirmed the
 * leader.
 */
import { cancelled } from './client.ts';
import { Code, hasCode, type RpcError } from '../../../shared/rpc/errors.ts';
import type { Relay, RelayContext } from './service.ts';
import { noLeader } from '../../../shared/rpc/unavailable.ts';

export type ConfirmOptions = {
  /**
   * Resolves when the local state has every write acknowledged before the call. Rejects with the
   * signal's reason, or with an RpcError if that can never happen.
   */
  readonly readIndex: (signal: AbortSignal) => Promise<void>;
  /**
   * Captures the current term. The returned function resolves when all of that term's proposals so
   * far are committed and a majority has confirmed it. If the term has ended, it rejects like a
   * write with an unknown outcome.
   */
  readonly leadership: () => (signal: AbortSignal) => Promise<void>;
  /** How long a read waits for a majority to confirm a leader. */
  readonly waitLimitMs: number;
};

type Kind = 'reads' | 'writes';

export class ConfirmedAnswers {
  readonly #options: ConfirmOptions;
  readonly #waiting = new Set<AbortController>();
  /** The error for all calls after `close`. */
  #closed: RpcError | undefined;

  constructor(options: ConfirmOptions) {
    this.#options = options;
  }

  /** Relays that answer each kind of call locally, for a listener. */
  readonly relays: Readonly<Record<Kind, Relay>> = {
    reads: { relay: (_method, _requests, context) => this.answer('reads', context) },
    writes: { relay: (_method, _requests, context) => this.answer('writes', context) },
  };

  answer(kind: Kind, context: RelayContext): Promise<Uint8Array | undefined> {
    return kind === 'reads' ? this.#read(context) : this.#write(context);
  }

  /** Rejects waiting and future calls. */
  close(reason: RpcError): void {
    this.#closed ??= reason;
    for (const waiting of this.#waiting) waiting.abort(reason);
  }

  /** Resolves when this manager's state includes every write that was acknowledged before the call. */
  confirmRead(signal: AbortSignal): Promise<void> {
    return this.#wait(this.#options.readIndex, signal);
  }

  async #read(context: RelayContext): Promise<Uint8Array | undefined> {
    await this.confirmRead(context.signal);
    return context.here();
  }

  async #write(context: RelayContext): Promise<Uint8Array | undefined> {
    const goesOn = this.#options.leadership();
    try {
      return await context.here();
    } catch (error) {
      // An authorisation error reveals nothing about the state.
      if (!hasCode(error, Code.PERMISSION_DENIED)) await this.#wait(goesOn, context.signal);
      throw error;
    }
  }

  /** @throws RpcError when the caller is gone, this manager stops, or no leader was confirmed in time */
  async #wait(
    confirmed: (signal: AbortSignal) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    if (this.#closed !== undefined) throw this.#closed;
    const { waitLimitMs } = this.#options;
    const waiting = new AbortController();
    const callerGone = (): void => waiting.abort(cancelled());
    if (signal.aborted) callerGone();
    signal.addEventListener('abort', callerGone, { once: true });
    const timer = setTimeout(() => waiting.abort(noLeader()), waitLimitMs);
    this.#waiting.add(waiting);
    try {
      await confirmed(waiting.signal);
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', callerGone);
      this.#waiting.delete(waiting);
    }
  }
}
