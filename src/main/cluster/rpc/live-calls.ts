/** Tracks a listener's calls in progress, and gives handlers their call's context. */

/** The abort reason of an ended call, and the error of later writes. */
export class CallEnded extends Error {
  override readonly name = 'CallEnded';

  constructor() {
    super('the call has ended');
  }
}

/** A handler's call context. The signal is created lazily, because most calls do not use it. */
export type CallContext = {
  /** Aborted when the call is over: its caller is gone, its deadline has passed, or it was answered. */
  readonly signal: AbortSignal;
  /** The values of a request header. */
  header?(name: string): readonly string[];
};

/** A call that is being answered. */
export class LiveCall implements CallContext {
  #controller: AbortController | undefined;
  over = false;
  /** The request headers. */
  metadata: { get(name: string): readonly (string | Buffer)[] } | undefined;
  /** Set on response streams. It sends the refusal, if the caller may no longer make the call. */
  stream: { isStillAuthorised(): boolean } | undefined;

  header(name: string): readonly string[] {
    return (this.metadata?.get(name) ?? []).map(String);
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.over) this.#controller.abort(new CallEnded());
    }
    return this.#controller.signal;
  }

  end(): void {
    this.over = true;
    this.#controller?.abort(new CallEnded());
  }
}

/** A listener's calls in progress, which can be awaited or ended together. */
export class LiveCalls {
  readonly #calls = new Set<LiveCall>();
  #onIdle: (() => void) | undefined;

  /** Counts a call until `end`. */
  begin(): LiveCall {
    const live = new LiveCall();
    this.#calls.add(live);
    return live;
  }

  /** Resolves when no call is left. */
  idle(): Promise<void> {
    if (this.#calls.size === 0) return Promise.resolve();
    return new Promise((resolve) => (this.#onIdle = resolve));
  }

  /** Ends every call, aborting its handler's signal. */
  endAll(): void {
    for (const call of this.#calls) this.end(call);
  }

  reauthorise(): void {
    for (const call of this.#calls) if (call.stream?.isStillAuthorised() === false) this.end(call);
  }

  /** The caller is gone, its deadline has passed, or it was answered. */
  end(call: LiveCall): void {
    this.#calls.delete(call);
    call.end();
    if (this.#calls.size === 0) this.#onIdle?.();
  }
}
