/** A node's end of `WatchNetworks`, and of the confirmations that keep stopping tasks out of all virtual IPs. */
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import type { SyncNetworksResponse } from '../../../shared/wire/gen/routes.ts';
import type { Log } from '../../log.ts';
import { JournalDecoder, JournalError } from './core/journal-decoder.ts';
import { FEED_REQUESTS } from './feed-requests.ts';
import { SYNC_TIMEOUT_MS } from './network-sync.ts';
import { SyncBatcher } from './sync-batcher.ts';
import type { MeshThread } from './thread.ts';

const CALL_TIMEOUT_MS = SYNC_TIMEOUT_MS + 1000;

export type NetworkRoutes = Pick<
  ServiceClient<'Routes'>,
  'WatchNetworks' | 'SyncNetworks' | 'ConfirmNetworks'
>;

type Thread = Pick<MeshThread, 'networks' | 'networksOf' | 'applied'>;

type Session = { readonly routes: NetworkRoutes; readonly signal: AbortSignal };

export class NetworkStream {
  readonly #thread: Thread;
  readonly #log: Log;
  #session:
    | { readonly syncs: SyncBatcher<SyncNetworksResponse>; readonly signal: AbortSignal }
    | undefined;

  constructor(thread: Thread, log: Log) {
    this.#thread = thread;
    this.#log = log;
  }

  /** Passes the leader's messages to the mesh thread until the stream ends. An invalid message ends it (JRN6). */
  async follow(session: Session): Promise<void> {
    const { routes, signal } = session;
    const syncs = new SyncBatcher((request) =>
      routes.SyncNetworks(request, { signal, timeoutMs: CALL_TIMEOUT_MS }),
    );
    this.#session = { syncs, signal };
    const decoder = new JournalDecoder();
    try {
      for await (const message of routes.WatchNetworks(FEED_REQUESTS.WatchNetworks, { signal })) {
        const changes = decoder.decode(message);
        syncs.canBatch = message.journal !== undefined;
        this.#thread.networks(changes);
        const token = changes.virtualIps?.confirm ?? 0;
        if (token > 0) void this.#confirm(session, token);
      }
    } catch (error) {
      if (error instanceof JournalError)
        this.#log.warn({ error }, 'cannot apply a network update; requesting a snapshot');
      throw error;
    } finally {
      // The next leader may be older.
      syncs.canBatch = false;
    }
  }

  /**
   * Resolves when the other nodes on a task's networks know what the leader knows about it. Never rejects: without
   * a leader, or under an older one, the task is stopped anyway.
   */
  async sync(taskId: string): Promise<void> {
    const networkIds = this.#thread.networksOf(taskId);
    if (this.#session === undefined || networkIds.length === 0) return;
    const { syncs, signal } = this.#session;
    try {
      const { lateNodes } = await syncs.sync(taskId, networkIds);
      if (lateNodes.length === 0) return;
      const text = 'stopping a task that some nodes may still have in its virtual IP';
      this.#log.warn({ taskId, nodes: lateNodes }, text);
    } catch (error) {
      if (hasCode(error, Code.UNIMPLEMENTED) || signal.aborted) return;
      this.#log.warn({ error, taskId }, 'cannot confirm that a task has left its virtual IP');
    }
  }

  async #confirm({ routes, signal }: Session, token: number): Promise<void> {
    if (!(await this.#thread.applied(SYNC_TIMEOUT_MS))) return;
    try {
      await routes.ConfirmNetworks({ token }, { signal, timeoutMs: CALL_TIMEOUT_MS });
    } catch (error) {
      // The node that waits for this confirmation logs a warning.
      this.#log.debug({ error }, 'cannot confirm a network update');
    }
  }
}
