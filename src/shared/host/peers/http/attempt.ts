/** One attempt to send an HTTP request to a task, over any transport. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Duplex, Writable } from 'node:stream';

export type TaskRequest = {
  readonly serviceId: string;
  readonly port: number;
  readonly isH2c: boolean;
  /** For the response's headers, from the end of the request. */
  readonly timeoutMs: number;
  readonly method: string;
  readonly path: string;
  /** Alternating names and values, without hop-by-hop headers. The first is `host`. */
  readonly headers: readonly string[];
  readonly hasBody: boolean;
  readonly isWebSocket: boolean;
};

/** Only after `unsent` is it certain that no task has seen the request. */
export const FAILURES = ['unsent', 'lost', 'timeout', 'invalid'] as const;

export type Failure = (typeof FAILURES)[number];

/** An attempt ends with `onEnd`, `onUpgrade` or `onFailure`, and calls none of them before it is returned. */
export type Receiver = {
  /** A task is connected. The body is read only now, so an unsent request can go to another task. */
  sendBody(to: Writable): void;
  /** `isEmpty` if the task has ended the response with its headers, as gRPC does for errors. */
  onHead(status: number, headers: IncomingHttpHeaders, isEmpty: boolean): void;
  /** After returning false, the receiver calls `resume` when it can take more. */
  onData(chunk: Buffer): boolean;
  onEnd(trailers: IncomingHttpHeaders | undefined): void;
  onUpgrade(headers: IncomingHttpHeaders, task: Duplex): void;
  onFailure(failure: Failure, reason: string): void;
};

/** A task, or a node that has some. */
export type Backend = {
  readonly key: string;
  send(request: TaskRequest, receiver: Receiver): Attempt;
};

/** Whether the request may be sent again although a task may have seen it. */
export const isRepeatable = ({ method, hasBody }: TaskRequest): boolean =>
  !hasBody && (method === 'GET' || method === 'HEAD');

export abstract class Attempt {
  /** Called once, however the attempt ends. */
  onOver: (() => void) | undefined;
  protected readonly receiver: Receiver;
  protected isOver = false;

  constructor(receiver: Receiver) {
    this.receiver = receiver;
  }

  abstract resume(): void;

  /** The receiver is not called after this. */
  abort(): void {
    if (this.end()) this.cancel();
  }

  /** Aborts the request, so that the task does not treat it as complete. */
  protected abstract cancel(): void;

  /** False if it had ended before. */
  protected end(): boolean {
    if (this.isOver) return false;
    this.isOver = true;
    this.onOver?.();
    return true;
  }

  protected fail(failure: Failure, reason: string): void {
    queueMicrotask(() => {
      if (!this.end()) return;
      this.cancel();
      this.receiver.onFailure(failure, reason);
    });
  }
}
