/** What a node is started with. */
import type { Env } from '../../../shared/kit/env.ts';
import type { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import type { Log } from '../../log.ts';
import type { MeshSettings } from '../../network/mesh/node.ts';
import type { ExecutorRequest } from './executor/choice.ts';
import type { ManagerSettings } from './manager-part.ts';
import type { NodeOffer } from './offer.ts';

export type NodeOptions = {
  readonly stateDir: string;
  /** If empty, the host's name. */
  readonly hostname: string;
  readonly join: { readonly address: string; readonly token: string } | undefined;
  /** Starts a single-manager cluster from the state on disk, after a permanent loss of quorum. */
  readonly forceNewCluster?: boolean;
  /** Applies only to a new node. */
  readonly availability: NodeSpecAvailability;
  /** The value of `--availability`, if it was given: it also applies to a restored manager. */
  readonly requestedAvailability?: NodeSpecAvailability | undefined;
  /** Where tasks run; undefined on a manager that runs none. */
  readonly executor: ExecutorRequest;
  readonly taskThreads: number;
  /** The size of the log store; 0 turns it off. */
  readonly logStoreBytes?: number;
  /** Where the engine pulls stored images; by default 127.0.0.1:7949. */
  readonly listenImages?: { readonly host: string; readonly port: number };
  /** The operator's settings for this node, in addition to what is detected on the host. */
  readonly offer?: NodeOffer;
  /** If absent, published ports are not served. */
  readonly mesh?: MeshSettings;
  /** Used whenever this node is a manager. */
  readonly manager: ManagerSettings;
  readonly env: Env;
  readonly log: Log;
  /** The file with the flags of the packaged service, for messages. */
  readonly optionsFile?: string;
  /** Called if the process must exit. A fatal error of the manager only stops the manager. */
  readonly onFatal: (error: unknown) => void;
  /** Called if the node is locked. It starts once it receives the unlock key on its control socket. */
  readonly onLocked?: () => void;
  /** Aborts the wait for the unlock key, or for the host's clock. */
  readonly givesUp?: AbortSignal;
  /** Called for a local request to leave the cluster. The owner must then call `forget`. */
  readonly onLeave?: () => void;
};
