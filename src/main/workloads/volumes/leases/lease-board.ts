/** The leader's grants of leases: to a daemon that calls `VolumeLeases`, and to a traffic process in its place. */
import type { AcceptOffer } from '../../../../shared/host/peers/lease-renewal.ts';
import type { VolumeLease } from '../../../../shared/wire/gen/volume_records.ts';
import {
  SyncLeasesRequest,
  type SyncLeasesResponse,
} from '../../../../shared/wire/gen/volume_leases.ts';
import { notLeader } from '../../../cluster/link/feed.ts';
import { implement, type Implementation } from '../../../cluster/rpc/service.ts';
import { type LeasedVolume, Ledger } from './core/ledger.ts';

export type LeaseBoardOptions = {
  /** A monotonic clock. */
  readonly nowMs: () => number;
  /** Resolves once a majority has confirmed that this manager still leads, in the same term. */
  readonly confirmTerm: () => Promise<void>;
  /** From the committed state. */
  readonly volumesFor: (nodeId: string, request: SyncLeasesRequest) => readonly LeasedVolume[];
};

export class LeaseBoard {
  readonly implementation: Implementation = implement('VolumeLeases', {
    SyncLeases: (request, { nodeId }) => this.sync(nodeId, request),
  });

  /** Present while this manager leads. */
  ledger: Ledger | undefined;
  /** Called when a node's report has changed. */
  onNews: () => void = () => undefined;
  readonly #options: LeaseBoardOptions;

  constructor(options: LeaseBoardOptions) {
    this.#options = options;
  }

  start(): void {
    this.ledger = new Ledger(this.#options.nowMs, () => this.onNews());
  }

  stop(): void {
    this.ledger = undefined;
    this.onNews = () => undefined;
  }

  async sync(nodeId: string, request: SyncLeasesRequest): Promise<SyncLeasesResponse> {
    const { ledger } = this;
    await this.#options.confirmTerm();
    if (ledger === undefined || ledger !== this.ledger) throw notLeader();
    return ledger.answer(nodeId, request, this.#options.volumesFor(nodeId, request));
  }

  /**
   * Renews the lease of the home's running writers, if its daemon does not and a renewal is due (LEASE18).
   * @param askForOffers asks the home about each writer
   */
  async renewWithoutDaemon(
    recordId: string,
    lease: VolumeLease,
    isHomeReady: boolean,
    askForOffers: () => readonly Promise<AcceptOffer | undefined>[],
  ): Promise<void> {
    const { ledger } = this;
    if (ledger?.beginRenewal(recordId, lease, isHomeReady) !== true) return;
    const offers = (await Promise.all(askForOffers())).filter((offer) => offer !== undefined);
    if (offers.length === 0) return;
    await this.#options.confirmTerm();
    const stored = this.#options
      .volumesFor(lease.homeId, SyncLeasesRequest.create())
      .find((volume) => volume.recordId === recordId)?.lease;
    if (ledger !== this.ledger || stored?.id !== lease.id) return;
    if (!ledger.grantOffers(recordId, stored)) return;
    const renewed = await Promise.all(offers.map((accept) => accept()));
    if (renewed.includes(true)) ledger.noteRunningWriter(recordId);
  }
}
