/**
 * Streams many messages to a reachable member in one call. A call per message costs both sides far
 * more than raft's own processing.
 *
 * Each call is ended after a short time even under load, because its response confirms delivery.
 * Messages are written after the turn's other work, such as starting the disk write or applying
 * entries.
 */
import { type Message, MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import { CarryRequest } from '../../../../shared/wire/gen/replication.ts';
import type { ServiceClient } from '../../../../shared/rpc/service.ts';
import { Encoded } from '../../../../shared/rpc/service.ts';

export const CARRIER_LIMITS = {
  /** How long a call accepts messages. */
  callMs: 250,
  /** How long a commit index may wait to be piggybacked on an append. */
  markMs: 2,
} as const;

type Call = ReturnType<ServiceClient<'Replication'>['Carry']>;

export type CarrierOptions = {
  /** Begins a call, which ends when `signal` is aborted. */
  readonly open: (signal: AbortSignal) => Call;
  /** Maximum queued messages; beyond this the member counts as unreachable. */
  readonly queueMax: number;
  /** Timeout for each message, and for the response. */
  readonly timeoutMs: number;
  /** Called when all messages of a call have been delivered. */
  readonly onArrived: () => void;
  /** Called when a call has failed and the queue was dropped. */
  readonly onFailed: (error: unknown) => void;
};

/** Whether a message carries only the leader's commit index. */
const isMark = ({ type, entries }: Message): boolean =>
  type === MessageType.MsgApp && entries.length === 0;

/** Whether `next` makes `mark` redundant. */
const reportsToo = (next: Message, mark: Message): boolean =>
  next.type === MessageType.MsgApp && next.term === mark.term && next.commit >= mark.commit;

export class Carrier {
  readonly #options: CarrierOptions;
  readonly #queue: Message[] = [];
  /** A commit-only message that waits to be piggybacked. */
  #mark: Message | undefined;
  #markTimer: NodeJS.Timeout | undefined;
  /** Whether a call is accepting messages. */
  #taking = false;
  /** Whether that call should end. */
  #isOver = false;
  #wake: (() => void) | undefined;
  /** Calls that await their response. */
  readonly #calls = new Set<Promise<void>>();
  #closed = false;

  constructor(options: CarrierOptions) {
    this.#options = options;
  }

  send(message: Message): void {
    const mark = this.#mark;
    this.#mark = undefined;
    if (mark !== undefined && !reportsToo(message, mark)) this.#push(mark);
    if (isMark(message)) this.#hold(message, mark !== undefined);
    else this.#push(message);
  }

  /** Ends the current call; resolves when all calls so far have completed or failed. */
  async turnOver(): Promise<void> {
    this.#isOver = true;
    this.#wake?.();
    await Promise.all(this.#calls);
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#markTimer);
    this.#drop();
    this.#wake?.();
  }

  #hold(mark: Message, alreadyWaits: boolean): void {
    this.#mark = mark;
    this.#markTimer ??= setTimeout(() => this.#release(), CARRIER_LIMITS.markMs);
    if (!alreadyWaits) this.#markTimer.refresh();
  }

  #release(): void {
    const mark = this.#mark;
    this.#mark = undefined;
    if (mark !== undefined) this.#push(mark);
  }

  #push(message: Message): void {
    this.#queue.push(message);
    if (this.#queue.length > this.#options.queueMax) this.#fail(new Error('the queue is full'));
    if (this.#wake !== undefined) process.nextTick(this.#wake);
    if (this.#taking) return;
    this.#taking = true;
    process.nextTick(() => this.#begin());
  }

  #begin(): void {
    if (this.#closed) return;
    const call = this.#carry().finally(() => this.#calls.delete(call));
    this.#calls.add(call);
  }

  /** Runs one call. Never rejects. */
  async #carry(): Promise<void> {
    const late = new AbortController();
    const deadline = setTimeout(() => late.abort(), this.#options.timeoutMs);
    try {
      const call = this.#options.open(late.signal);
      await this.#fill(call, deadline);
      deadline.refresh();
      await call.finish();
      if (!this.#closed) this.#options.onArrived();
    } catch (error) {
      if (!this.#closed) this.#fail(error);
    } finally {
      clearTimeout(deadline);
    }
  }

  /** Writes queued messages until the call's time is up. */
  async #fill(call: Call, deadline: NodeJS.Timeout): Promise<void> {
    this.#isOver = false;
    const end = setTimeout(() => {
      this.#isOver = true;
      this.#wake?.();
    }, CARRIER_LIMITS.callMs);
    try {
      while (!this.#isOver && !this.#closed) {
        const message = this.#queue.shift();
        if (message === undefined) {
          await new Promise<void>((resolve) => (this.#wake = resolve));
          this.#wake = undefined;
          continue;
        }
        deadline.refresh();
        await call.write(new Encoded(CarryRequest.encode({ message })));
      }
    } finally {
      clearTimeout(end);
      this.#taking = false;
    }
    if (this.#queue.length > 0 && !this.#closed) {
      this.#taking = true;
      this.#begin();
    }
  }

  #fail(error: unknown): void {
    this.#drop();
    this.#options.onFailed(error);
  }

  #drop(): void {
    this.#mark = undefined;
    this.#queue.length = 0;
  }
}
