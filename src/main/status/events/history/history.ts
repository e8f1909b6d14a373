/**
 * A manager's stored history: the changes that it has applied, and the calls that it has admitted. They are two
 * logs, so that a crashing service does not push out the record of who did what.
 */
import { join } from 'node:path';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { stopping } from '../../../../shared/rpc/unavailable.ts';
import type {
  HistoryEvent,
  ReadHistoryRequest,
  ReadHistoryResponse,
} from '../../../../shared/wire/gen/events.ts';
import type { Log } from '../../../log.ts';
import { Cipher } from '../../../cluster/raft/log/cipher.ts';
import type { Caller } from '../../../cluster/rpc/authorise.ts';
import { implement, type Implementation, type Sink } from '../../../cluster/rpc/service.ts';
import { loggedOnly } from '../../../cluster/store/awaited-nodes.ts';
import type { ReplicatedStore } from '../../../cluster/store/store.ts';
import type { Commit } from '../../../cluster/store/transaction.ts';
import { clipped, eventsOf } from './changes.ts';
import { EventLog, gapEvent } from './event-log.ts';
import { type OtherManagers, PeerRequests } from './peers.ts';
import { HistoryReader } from './reader.ts';
import { RequestRecorder } from './requests.ts';
import { CALL_POOLS } from '../../../../shared/model/call-pools.ts';

const CHANGES_MAX = 100_000;
const REQUESTS_MAX = 20_000;

/** Of each of the two calls. */
const STREAMS_MAX = CALL_POOLS.history;

export type HistoryFiles = { readonly directory: string; readonly key: Uint8Array };

export type HistoryOptions = OtherManagers & {
  readonly files: HistoryFiles;
  readonly store: Pick<ReplicatedStore, 'view' | 'watch' | 'appliedIndex' | 'restoredIndex'>;
  /** This manager's node. */
  readonly nodeId: string;
  /** The cluster is created now, so nothing has happened before. */
  readonly isNewCluster: boolean;
  readonly nowMs: () => number;
  /** Whether a node that was admitted as a manager has been demoted or removed since. */
  readonly hasLostAccess: (nodeId: string) => boolean;
  readonly log: Log;
};

type Call = readonly [ReadHistoryRequest, Caller, Sink<ReadHistoryResponse>];

export class History {
  readonly implementation: Implementation = implement('Events', {
    ReadHistory: (...call) => this.#read(this.#readers, call),
    ReadRequests: (...call) => this.#read(this.#peerReaders, call),
  });

  readonly requests: RequestRecorder;
  readonly #options: HistoryOptions;
  readonly #changeLog: EventLog;
  readonly #requestLog: EventLog;
  readonly #readers = new Set<HistoryReader>();
  readonly #peerReaders = new Set<HistoryReader>();
  #unwatch: (() => void) | undefined;
  #isServing = false;

  constructor(options: HistoryOptions) {
    this.#options = options;
    const { files, nowMs, log } = options;
    const common = { cipher: new Cipher(files.key), nowMs, log };
    const logOf = (name: string, eventsMax: number): EventLog =>
      new EventLog({ ...common, directory: join(files.directory, name), eventsMax });
    this.#changeLog = logOf('changes', CHANGES_MAX);
    this.#requestLog = logOf('requests', REQUESTS_MAX);
    this.requests = new RequestRecorder({ ...options, record: (event) => this.#onRequest(event) });
  }

  /** Call before the manager listens or applies anything. */
  async open(): Promise<void> {
    await Promise.all([this.#changeLog.open(), this.#requestLog.open()]);
  }

  /** Call before each log entry is applied. Replayed entries restore the events that a crash has lost. */
  beforeEntry(): void {
    if (this.#unwatch === undefined && this.#changeLog.index > 0) this.#watch();
  }

  /** Call after the raft log has been replayed. */
  start(): void {
    if (this.#unwatch === undefined) this.#watch();
    this.#isServing = true;
  }

  /** Ends every stream. Recording continues until `close`. */
  stop(): void {
    this.#isServing = false;
    for (const reader of [...this.#readers, ...this.#peerReaders]) reader.fail(stopping());
  }

  /** Call when nothing more is applied. */
  async close(): Promise<void> {
    if (this.#unwatch !== undefined) this.#advance(this.#options.store.appliedIndex);
    this.#unwatch?.();
    await Promise.all([this.#changeLog.close(), this.#requestLog.close()]);
  }

  #watch(): void {
    const { store, isNewCluster, nowMs } = this.#options;
    const { index } = this.#changeLog;
    this.#unwatch = store.watch(loggedOnly((commit) => this.#onCommit(commit)));
    if (index === 0 && !isNewCluster) {
      this.#onChanges([gapEvent('this manager started to record events', nowMs())]);
    } else if (index > 0 && index < store.appliedIndex) {
      this.#onChanges([gapEvent('this manager stopped before it had stored them', nowMs())]);
    }
    this.#advance(store.appliedIndex);
  }

  #advance(index: number): void {
    this.#changeLog.index = Math.max(this.#changeLog.index, index);
  }

  #onCommit(commit: Commit): void {
    const { store, nowMs } = this.#options;
    if (commit.index <= this.#changeLog.index) return;
    this.#advance(commit.index);
    this.#onChanges(
      commit.index === store.restoredIndex
        ? [gapEvent('this manager caught up from a snapshot', nowMs())]
        : eventsOf(commit, this.#options),
    );
  }

  #onChanges(events: readonly HistoryEvent[]): void {
    if (events.length === 0) return;
    this.#changeLog.append(events);
    for (const reader of this.#readers) reader.addChanges(events);
  }

  #onRequest(event: HistoryEvent): void {
    this.#requestLog.append([event]);
    for (const reader of this.#readers) reader.addRequests([event]);
    // To another manager, the calls are the whole stream.
    for (const reader of this.#peerReaders) reader.addChanges([event]);
  }

  async #read(readers: Set<HistoryReader>, [request, { nodeId }, sink]: Call): Promise<void> {
    if (!this.#isServing) throw stopping();
    if (readers.size >= STREAMS_MAX) {
      throw new RpcError(
        Code.RESOURCE_EXHAUSTED,
        `cannot send events: this manager already serves its limit of ${STREAMS_MAX} history streams`,
      );
    }
    const write = (response: ReadHistoryResponse): Promise<void> => {
      const events = response.events.map((event) => this.#withHostname(event));
      if (!this.#options.hasLostAccess(nodeId)) return sink.write({ ...response, events });
      throw new RpcError(Code.PERMISSION_DENIED, `node ${nodeId} is no longer a manager`);
    };
    const reader = new HistoryReader(request, { signal: sink.signal, write });
    const isForPeer = readers === this.#peerReaders;
    const ended = new AbortController();
    readers.add(reader);
    try {
      const past = (isForPeer ? this.#requestLog : this.#changeLog).read(reader.sinceMs);
      if (!isForPeer) await this.#gatherRequests(reader, request, ended.signal);
      await reader.sendPast(past);
      if (request.follow) await reader.follow(!isForPeer);
    } finally {
      readers.delete(reader);
      ended.abort();
    }
  }

  /** A node reports its hostname only after it has joined, so its first events are recorded without one. */
  #withHostname(event: HistoryEvent): HistoryEvent {
    if (event.kind !== 'node' || event.name !== '') return event;
    const name = this.#options.nameOf(event.objectId);
    return name === event.objectId ? event : { ...event, name: clipped(name) };
  }

  async #gatherRequests(
    reader: HistoryReader,
    request: ReadHistoryRequest,
    signal: AbortSignal,
  ): Promise<void> {
    const own = this.#requestLog.read(reader.sinceMs);
    const peers = new PeerRequests(this.#options, {
      request,
      signal,
      onEvents: (events) => reader.addRequests(events),
      onWarning: (text) => reader.warn(text),
    }).start();
    for await (const events of own) reader.addRequests(events);
    await peers;
  }
}
