/** What sources of problems may use of their manager. */
import type { GetResponseSamplesRequest, ServiceSamples } from '../../../shared/wire/gen/edge.ts';
import type { MixedImage } from '../../../shared/wire/gen/registries.ts';
import type { Turns } from '../../base/kit/turns.ts';
import type { Log } from '../../log.ts';
import type { LocalCall } from '../../cluster/rpc/local-calls.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { HostReport } from '../../workloads/telemetry/usage/core/answers.ts';

export type ProblemsContext = {
  readonly store: Pick<Store, 'view' | 'watch'>;
  readonly clusterId: string;
  readonly security: { readonly identity: { readonly nodeId: string } };
  /** The clock of the times in the store. */
  readonly nowMs: () => number;
  /** The host's clock, which certificates use. */
  readonly wallMs: () => number;
  readonly turns: Turns;
  readonly log: Log;
  /** Resolves when a leader has confirmed that the store is up to date. */
  readonly confirmRead: (signal: AbortSignal) => Promise<void>;
  /** The tasks that should run on this node and do not, with the causes. */
  readonly stoppedTasks?: (() => readonly string[]) | undefined;
  /** The volumes on this node whose leases have ended. */
  readonly fencedVolumes?: (() => readonly string[]) | undefined;
  /** The message about an address that this host no longer has. */
  readonly lostAddress?: (() => string | undefined) | undefined;
  /** Calls this manager's API, which relays to the leader where needed. */
  readonly call: (call: LocalCall) => Promise<void>;
  /** Asks the nodes which tags mean different images to the tasks of a service. */
  readonly mixedImages: () => Promise<readonly MixedImage[]>;
  /** Asks entry nodes for the recent responses of the wanted services, and of every other with errors. */
  readonly responseSamples: (
    nodeIds: readonly string[],
    wanted: GetResponseSamplesRequest,
  ) => Promise<readonly ServiceSamples[]>;
  /** The reports of the nodes that answer, by node ID. */
  readonly hosts: () => Promise<ReadonlyMap<string, HostReport>>;
};

export type StoreContext = Pick<ProblemsContext, 'store' | 'nowMs' | 'turns'>;
