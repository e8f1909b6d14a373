/** SwarmKit's `Watch` service. Every manager serves it from its own copy of the store. */
import { asksForOneChange } from '../../../shared/rpc/watch-once.ts';
import type { WatchMessage, WatchRequest } from '../../../shared/wire/gen/watch.ts';
import type { Turns } from '../../base/kit/turns.ts';
import type { Caller } from '../../cluster/rpc/authorise.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { Encoded } from '../../../shared/rpc/service.ts';
import { implement, type Implementation, type Sink } from '../../cluster/rpc/service.ts';
import { stopping } from '../../../shared/rpc/unavailable.ts';
import { type EventBatch, sizeOf } from './event-buffer.ts';
import { encodeMessage, type WatchEvent } from './event.ts';
import { type EventFilter, filterOf } from './filter.ts';
import { type Reader, Recorder, type WatchedStore } from './recorder.ts';
import { CALL_POOLS } from '../../../shared/model/call-pools.ts';

export type WatchOptions = {
  readonly store: WatchedStore;
  readonly turns: Pick<Turns, 'after' | 'soon' | 'turn'>;
  /** Resolves when this manager has applied everything that the cluster has committed. */
  readonly catchUp: (signal: AbortSignal) => Promise<void>;
  /** Whether a node that was admitted as a manager has been demoted or removed since. */
  readonly hasLostAccess: (nodeId: string) => boolean;
  /** For tests. */
  readonly bufferBytes?: number | undefined;
};

export const STREAMS_MAX = CALL_POOLS.watch;
/** A commit is split at this size, well below the 4 MiB that gRPC clients accept by default. */
const MESSAGE_BYTES = 1024 * 1024;

const listAgain = (cause: string): RpcError =>
  new RpcError(
    Code.OUT_OF_RANGE,
    `${cause}; watch without resume_from, then list the objects again`,
  );

type Stream = {
  readonly reader: Reader;
  readonly filter: EventFilter;
  readonly withOldObjects: boolean;
  readonly endsAfterOneChange: boolean;
  readonly nodeId: string;
  readonly sink: Sink<WatchMessage>;
};

export class WatchService {
  readonly implementation: Implementation;
  readonly #options: WatchOptions;
  readonly #recorder: Recorder;

  constructor(options: WatchOptions) {
    this.#options = options;
    this.#recorder = new Recorder(options.store, options.turns, options.bufferBytes);
    this.implementation = implement('Watch', {
      Watch: (request, caller, sink) => this.watch(request, caller, sink),
    });
  }

  /** Ends every stream and accepts no more. */
  stop(): void {
    this.#recorder.close(stopping());
  }

  async watch(
    request: WatchRequest,
    { nodeId }: Pick<Caller, 'nodeId'>,
    sink: Sink<WatchMessage>,
  ): Promise<void> {
    const filter = filterOf(request.entries);
    if (this.#recorder.readerCount >= STREAMS_MAX) {
      throw new RpcError(
        Code.RESOURCE_EXHAUSTED,
        `cannot watch: this manager already serves its limit of ${STREAMS_MAX} watch streams`,
      );
    }
    const withOldObjects = request.includeOldObject;
    const endsAfterOneChange = asksForOneChange((name) => sink.header?.(name) ?? []);
    using reader = this.#recorder.attach({
      wantsOldObjects: withOldObjects,
      mayResume: !endsAfterOneChange,
    });
    const from = await this.#startVersion(request, reader, sink.signal);
    // The first message has no events. It confirms that no later change will be missed.
    await sink.write({ events: [], version: { index: from } });
    await this.#follow({ reader, filter, withOldObjects, endsAfterOneChange, nodeId, sink }, from);
  }

  async #startVersion(
    { resumeFrom }: WatchRequest,
    { buffer }: Reader,
    signal: AbortSignal,
  ): Promise<number> {
    const { store, catchUp } = this.#options;
    if (resumeFrom === undefined) return store.appliedIndex;
    const { index } = resumeFrom;
    // The version may come from a manager that is ahead of this one.
    if (index > store.appliedIndex) await catchUp(signal);
    if (index > store.appliedIndex) {
      throw listAgain(
        `cannot resume from version ${index}: the cluster is at ${store.appliedIndex}`,
      );
    }
    if (index < buffer.completeAfter) {
      throw listAgain(
        `cannot resume from version ${index}: this manager has the events after ${buffer.completeAfter}`,
      );
    }
    return index;
  }

  async #follow(stream: Stream, from: number): Promise<void> {
    const { reader, sink } = stream;
    for (let version = from; ;) {
      if (version < reader.buffer.completeAfter) {
        throw listAgain(`the watch fell behind: the events after version ${version} were dropped`);
      }
      const batch = reader.buffer.after(version);
      if (batch === undefined) {
        await reader.changed.next(sink.signal);
        continue;
      }
      const events = await this.#matching(batch, stream);
      version = batch.version;
      if (this.#options.hasLostAccess(stream.nodeId)) {
        throw new RpcError(Code.PERMISSION_DENIED, `node ${stream.nodeId} is no longer a manager`);
      }
      if (events.length === 0) continue;
      await send(events, version, stream);
      if (stream.endsAfterOneChange) return;
    }
  }

  /** Filters in short pieces, each in the queue that the manager's other work shares, so raft is not delayed. */
  async #matching({ events }: EventBatch, { filter, sink }: Stream): Promise<WatchEvent[]> {
    const { turns } = this.#options;
    const matching: WatchEvent[] = [];
    for (let next = 0; next < events.length;) {
      await new Promise<void>((resolve) => void turns.soon(resolve));
      sink.signal.throwIfAborted();
      const hasTime = turns.turn();
      do {
        const event = events[next++]!;
        if (filter(event)) matching.push(event);
      } while (next < events.length && hasTime());
    }
    return matching;
  }
}

/** Only the last message of a commit has its version, so a client never resumes from the middle of one. */
async function send(events: readonly WatchEvent[], version: number, stream: Stream): Promise<void> {
  const { withOldObjects, sink } = stream;
  let first = 0;
  let bytes = 0;
  for (const [at, event] of events.entries()) {
    if (at > first && bytes + sizeOf(event) > MESSAGE_BYTES) {
      const part = encodeMessage(events.slice(first, at), { withOldObjects, version: undefined });
      await sink.write(new Encoded(part));
      first = at;
      bytes = 0;
    }
    bytes += sizeOf(event);
  }
  await sink.write(new Encoded(encodeMessage(events.slice(first), { withOldObjects, version })));
}
