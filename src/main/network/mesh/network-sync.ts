/**
 * Lets a node wait until all nodes on some networks have applied a revision of the leader's network index, so that a
 * task has left its virtual IP everywhere before it is stopped (JRN9 to JRN11).
 */

/** The longest wait for a node that does not confirm. */
export const SYNC_TIMEOUT_MS = 5000;
/** A node that has not answered for this long may be asked again, because it does not retry a failed confirmation. */
export const ASK_AGAIN_MS = 1000;

/** One node's `WatchNetworks` stream. */
export type SyncedStream = {
  readonly nodeId: string;
  readonly hasNetwork: (networkId: string) => boolean;
  /** Makes the stream send a message. */
  readonly wake: () => void;
};

type Waiter = { readonly pending: Set<SyncedStream>; readonly done: () => void };

type StreamState = {
  /** The revision that each waiter needs the node to confirm. */
  readonly waiters: Map<Waiter, number>;
  /** The latest tokens, each with the revision that its message had. */
  questions: readonly { readonly token: number; readonly revision: number }[];
  /** Set while the last question is open. */
  timer?: NodeJS.Timeout | undefined;
  confirmed: number;
};

/** Ten bits of the term and twenty of a serial number, above the tokens of older leaders, which count from 1. */
const tokenOf = (term: number, serial: number): number =>
  2 ** 30 + (term % 2 ** 10) * 2 ** 20 + (serial % 2 ** 20);

export class NetworkSync {
  readonly #streams = new Map<SyncedStream, StreamState>();
  readonly #term: number;
  #serial = 0;

  /** An instance serves one raft term. */
  constructor(term: number) {
    this.#term = term;
  }

  add(stream: SyncedStream): void {
    this.#streams.set(stream, { waiters: new Map(), questions: [], confirmed: 0 });
  }

  remove(stream: SyncedStream): void {
    const state = this.#streams.get(stream);
    if (state === undefined) return;
    this.#streams.delete(stream);
    release(stream, state, Infinity);
    closeQuestion(stream, state);
  }

  /** The token for the stream's next message, which has this revision; 0 if that needs no confirmation. */
  takeToken(stream: SyncedStream, revision: number): number {
    const state = this.#streams.get(stream);
    if (state === undefined || state.waiters.size === 0 || state.timer !== undefined) return 0;
    const token = tokenOf(this.#term, (this.#serial += 1));
    const recent = state.questions.slice(-SYNC_TIMEOUT_MS / ASK_AGAIN_MS);
    state.questions = [...recent, { token, revision }];
    state.timer = setTimeout(() => closeQuestion(stream, state), ASK_AGAIN_MS);
    return token;
  }

  confirm(nodeId: string, token: number): void {
    for (const [stream, state] of this.#streams) {
      if (stream.nodeId !== nodeId) continue;
      const question = state.questions.find((each) => each.token === token);
      if (question === undefined) continue;
      release(stream, state, question.revision);
      if (question === state.questions.at(-1)) closeQuestion(stream, state);
    }
  }

  /** Waits for each node to confirm its `revisionFor`. Resolves with the nodes that did not do so in time. */
  async wait(
    networkIds: readonly string[],
    isResponsive: (nodeId: string) => boolean,
    revisionFor: (nodeId: string) => number,
  ): Promise<readonly string[]> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const waiter: Waiter = { pending: new Set(), done: resolve };
    for (const [stream, state] of this.#streams) {
      const revision = revisionFor(stream.nodeId);
      if (state.confirmed >= revision) continue;
      if (!networkIds.some(stream.hasNetwork) || !isResponsive(stream.nodeId)) continue;
      waiter.pending.add(stream);
      state.waiters.set(waiter, revision);
      if (state.timer === undefined) stream.wake();
    }
    if (waiter.pending.size === 0) return [];
    const timer = setTimeout(resolve, SYNC_TIMEOUT_MS);
    await promise;
    clearTimeout(timer);
    for (const stream of waiter.pending) this.#streams.get(stream)?.waiters.delete(waiter);
    return [...waiter.pending].map(({ nodeId }) => nodeId);
  }
}

function release(stream: SyncedStream, state: StreamState, confirmed: number): void {
  state.confirmed = Math.max(state.confirmed, confirmed);
  for (const [waiter, revision] of state.waiters) {
    if (revision > confirmed) continue;
    state.waiters.delete(waiter);
    waiter.pending.delete(stream);
    if (waiter.pending.size === 0) waiter.done();
  }
}

/** Only this allows the next question, so a busy leader asks less often. */
function closeQuestion(stream: SyncedStream, state: StreamState): void {
  clearTimeout(state.timer);
  state.timer = undefined;
  if (state.waiters.size > 0) stream.wake();
}
