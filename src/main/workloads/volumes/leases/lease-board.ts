/** The leader's `VolumeLeases` service. */
import type {
  SyncLeasesRequest,
  SyncLeasesResponse,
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
}
