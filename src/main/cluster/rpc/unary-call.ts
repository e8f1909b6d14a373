/** Unary calls, which are by far the most common. */
import { decode, encode, noWrite, one, relayed } from './calls.ts';
import type { LiveCall } from './live-calls.ts';
import { OneRequestCall } from './one-request-call.ts';

/** The encoded response, or `undefined` for success without a message. */
type Answer = Buffer | undefined;

const unsent = (): void => undefined;

export class UnaryCall extends OneRequestCall {
  protected answer(request: Buffer, live: LiveCall): void {
    const answer = this.#route(request, live);
    if (!(answer instanceof Promise)) return this.#send(answer);
    answer.then(
      (bytes) => this.#send(bytes),
      (error: unknown) => this.fail(error),
    );
  }

  #route(request: Buffer, live: LiveCall): Answer | Promise<Answer> {
    const relay = this.bound.gate.route(this.bound.method);
    if (relay === undefined) return this.#here(request, live);
    return relayed(relay, this.bound, this, {
      requests: one(request),
      signal: live.signal,
      write: noWrite,
      here: async () => this.#here(request, live),
    });
  }

  #here(request: Buffer, live: LiveCall): Buffer | Promise<Buffer> {
    const { method, handler, gate } = this.bound;
    const caller = gate.admit(this, method);
    live.metadata = this.metadata;
    const answer = handler(decode(method, request), caller, live);
    if (answer instanceof Promise) return answer.then((message) => encode(method, message));
    return encode(method, answer);
  }

  #send(answer: Answer): void {
    // gRPC keeps the order, so the status need not wait until the message is sent.
    if (answer !== undefined) this.base.sendMessage(answer, unsent);
    this.succeed();
  }
}
