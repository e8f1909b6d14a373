/** Reads the calls that the other managers have recorded. */
import { setTimeout as sleep } from 'node:timers/promises';
import { whyOf } from '../../../../shared/kit/why.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { Code, hasCode } from '../../../../shared/rpc/errors.ts';
import type { HistoryEvent, ReadHistoryRequest } from '../../../../shared/wire/gen/events.ts';
import type { Channel } from '../../../cluster/rpc/client.ts';

/** How long a reader waits for the past calls of the other managers. */
const PAST_MS = 3000;
const RETRY_MS = 2000;

export type OtherManagers = {
  readonly others: () => readonly { readonly nodeId: string; readonly addr: string }[];
  readonly connect: (address: string) => Channel;
  readonly nameOf: (nodeId: string) => string;
};

export type PeerReader = {
  readonly request: ReadHistoryRequest;
  readonly signal: AbortSignal;
  readonly onEvents: (events: readonly HistoryEvent[]) => void;
  readonly onWarning: (text: string) => void;
};

type PeerState = { since: ReadHistoryRequest['since']; isBusy: boolean; isWarned: boolean };

export class PeerRequests {
  readonly #managers: OtherManagers;
  readonly #reader: PeerReader;
  readonly #peers = new Map<string, PeerState>();

  constructor(managers: OtherManagers, reader: PeerReader) {
    this.#managers = managers;
    this.#reader = reader;
  }

  /** Resolves when every manager has sent its past calls or has been warned about. Following continues. */
  async start(): Promise<void> {
    const { request, signal } = this.#reader;
    await this.#askAll();
    if (!request.follow || signal.aborted) return;
    const timer = setInterval(() => void this.#askAll(), RETRY_MS);
    signal.addEventListener('abort', () => clearInterval(timer), { once: true });
  }

  async #askAll(): Promise<void> {
    const asked = this.#managers.others().map(async ({ nodeId, addr }) => {
      const { since } = this.#reader.request;
      const peer = this.#peers.getOrInsert(nodeId, { since, isBusy: false, isWarned: false });
      if (peer.isBusy) return;
      const past = Promise.withResolvers<string | undefined>();
      void this.#read(addr, peer, past.resolve)
        .then((cause) => this.#warn(nodeId, peer, cause))
        .finally(() => past.resolve(undefined));
      const late = sleep(PAST_MS, 'it does not respond', { ref: false });
      this.#warn(nodeId, peer, await Promise.race([past.promise, late]));
    });
    await Promise.all(asked);
  }

  /** @returns why it failed, if it did */
  async #read(
    address: string,
    peer: PeerState,
    onPast: (none: undefined) => void,
  ): Promise<string | undefined> {
    const { request, signal, onEvents } = this.#reader;
    peer.isBusy = true;
    try {
      using channel = this.#managers.connect(address);
      const { ReadRequests } = channel.service('Events');
      for await (const response of ReadRequests({ ...request, since: peer.since }, { signal })) {
        const last = response.events.at(-1);
        if (last !== undefined) peer.since = timestampOf(Math.floor(millisOf(last.time)) + 1);
        onEvents(response.events);
        if (!response.endOfPast) continue;
        peer.isWarned = false;
        onPast(undefined);
      }
      return undefined;
    } catch (error) {
      return hasCode(error, Code.UNIMPLEMENTED) ? 'it is a Docker Engine' : whyOf(error);
    } finally {
      peer.isBusy = false;
    }
  }

  #warn(nodeId: string, peer: PeerState, cause: string | undefined): void {
    if (cause === undefined || peer.isWarned) return;
    peer.isWarned = true;
    const name = this.#managers.nameOf(nodeId);
    this.#reader.onWarning(`cannot show who made calls on manager ${name}: ${cause}`);
  }
}
