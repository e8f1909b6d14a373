/**
 * One session of a simulated worker, on its own connection, with the streams and calls that a
 * Docker Engine has with its manager. The session ends when any of its streams ends.
 */
import { SESSION } from '../../src/main/orchestration/agent/session.ts';
import type { ManagerTarget } from '../../src/main/cluster/rpc/connection.ts';
import {
  AssignmentsRequest,
  HeartbeatRequest,
  SessionMessage,
} from '../../src/shared/wire/gen/dispatcher.ts';
import { ExtendedHeartbeatResponse } from '../../src/shared/wire/gen/nodes.ts';
import { SERVICES } from '../../src/shared/wire/gen/services.ts';
import { durationMs } from '../../src/shared/model/time.ts';
import { CrowdConnection, type Headers, headersOf } from './connection.ts';
import { clockMs, type Stream } from './messages.ts';

/**
 * The error with which a closed session's calls end. It is created once, since thousands of
 * sessions close within seconds.
 */
const CLOSED = new Error('the session was closed');
const LATE = new Error('the manager did not answer in time');

const { Dispatcher, LogBroker } = SERVICES;
const HEADERS = {
  session: headersOf(Dispatcher.Session),
  heartbeat: headersOf(Dispatcher.Heartbeat, SESSION.heartbeatTimeoutMs),
  assignments: headersOf(Dispatcher.Assignments),
  report: headersOf(Dispatcher.UpdateTaskStatus),
  subscriptions: headersOf(LogBroker.ListenSubscriptions),
} as const;

/** A `ListenSubscriptionsRequest`, which has no fields. */
const NO_FIELDS = new Uint8Array();

export type SessionOptions = {
  /**
   * The manager and the worker's identity, which must be the same object in each of its sessions.
   */
  readonly target: ManagerTarget;
  /**
   * Builds the `SessionRequest`. It is called only once connected, because most attempts fail
   * before that.
   */
  readonly request: () => Uint8Array;
  /** Called for each `AssignmentsMessage`. The bytes are valid until it returns. */
  readonly onAssignments: (bytes: Uint8Array) => void;
  /** Called with the length of each message, on any stream. */
  readonly onReceived: (stream: Stream, bytes: number) => void;
  /** Called with the round-trip time of each heartbeat. */
  readonly onBeat: (ms: number, reconnectWindowMs: number) => void;
};

export class CrowdSession {
  readonly #options: SessionOptions;
  readonly #registered = Promise.withResolvers<void>();
  readonly #reported = Promise.withResolvers<void>();
  readonly #ended = Promise.withResolvers<never>();
  #connection: CrowdConnection | undefined;
  /** The timer for the next event: the timeout for the manager's answer, or the next heartbeat. */
  #timer: NodeJS.Timeout | undefined;
  #isOver = false;
  #id = '';

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#registered.promise.catch(() => undefined); // Avoid unhandled rejections; `ended` reports the error too.
    this.#ended.promise.catch(() => undefined);
  }

  get id(): string {
    return this.#id;
  }

  /** Connects and registers. Rejects if the manager refuses or does not answer in time. */
  open(): Promise<void> {
    this.#timer = setTimeout(() => this.#end(LATE), SESSION.initiationMs);
    this.#connection = new CrowdConnection(
      this.#options.target,
      () => this.#register(),
      (error) => this.#end(error),
    );
    return this.#registered.promise;
  }

  /** Resolves once the worker has received its first assignments. */
  get reported(): Promise<void> {
    return this.#reported.promise;
  }

  /** Rejects with the reason when the session ends. */
  get ended(): Promise<never> {
    return this.#ended.promise;
  }

  /**
   * Starts the heartbeats and the streams of assignments and log subscriptions. Call it after
   * `open`.
   */
  run(): void {
    this.#beat();
    this.follow(
      'assignments',
      HEADERS.assignments,
      AssignmentsRequest.encode({ sessionId: this.#id }),
      (bytes) => {
        this.#options.onAssignments(bytes);
        this.#reported.resolve();
      },
    );
    this.follow('logs', HEADERS.subscriptions, NO_FIELDS, () => undefined);
  }

  /** Sends an `UpdateTaskStatusRequest`. */
  report(bytes: Uint8Array): Promise<void> {
    return this.ask(HEADERS.report, bytes);
  }

  /** Makes a unary call and discards its response. If the call fails, the session ends. */
  ask(headers: Headers, request: Uint8Array): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#ask(headers, request, () => resolve(), reject);
    return promise;
  }

  /** Makes a call that Docker's manager lacks. Resolves with whether it was answered. */
  tries(headers: Headers, request: Uint8Array): Promise<boolean> {
    return new Promise((resolve) => {
      const events = { onMessage: () => resolve(true), onEnd: () => resolve(false) };
      this.#connection?.call(headers, request, events);
    });
  }

  /** Drops the connection without notifying the manager. */
  close(): void {
    this.#end(CLOSED);
  }

  #end(error: Error): void {
    if (this.#isOver) return;
    this.#isOver = true;
    clearTimeout(this.#timer);
    this.#registered.reject(error);
    this.#ended.reject(error);
    this.#connection?.close();
  }

  #register(): void {
    this.follow('session', HEADERS.session, this.#options.request(), (bytes) => {
      if (this.#id !== '') return;
      this.#id = SessionMessage.decode(bytes).sessionId;
      clearTimeout(this.#timer);
      this.#registered.resolve();
    });
  }

  #beat(): void {
    const startMs = clockMs();
    this.#timer = setTimeout(() => this.#end(LATE), SESSION.heartbeatTimeoutMs);
    this.#ask(HEADERS.heartbeat, HeartbeatRequest.encode({ sessionId: this.#id }), (bytes) => {
      clearTimeout(this.#timer);
      const { period, reconnectWindowMs } = ExtendedHeartbeatResponse.decode(bytes);
      this.#options.onBeat(clockMs() - startMs, reconnectWindowMs);
      const periodMs = durationMs(period);
      const delayMs = Math.max(periodMs, SESSION.heartbeatPeriodMinMs);
      this.#timer = setTimeout(() => this.#beat(), delayMs);
    });
  }

  /** Opens a server stream. The session ends when the stream does. */
  follow(
    stream: Stream,
    headers: Headers,
    request: Uint8Array,
    onMessage: (bytes: Buffer) => void,
  ): void {
    this.#connection?.call(headers, request, {
      onMessage: (bytes) => {
        this.#options.onReceived(stream, bytes.length);
        onMessage(bytes);
      },
      onEnd: () => this.#end(new Error(`the manager ended the stream of ${stream}`)),
    });
  }

  /** Makes a unary call. If it ends without a response, the session ends. */
  #ask(
    headers: Headers,
    request: Uint8Array,
    onAnswer: (bytes: Buffer) => void,
    onRefused?: (error: Error) => void,
  ): void {
    let isAnswered = false;
    this.#connection?.call(headers, request, {
      onMessage: (bytes) => {
        isAnswered = true;
        onAnswer(bytes);
      },
      onEnd: () => {
        if (isAnswered) return;
        const error = this.#isOver ? CLOSED : new Error(`the manager refused ${headers.path}`);
        this.#end(error);
        onRefused?.(error);
      },
    });
  }
}
