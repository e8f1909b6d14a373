/** The control service's dependencies. */
import type { Env } from '../../../shared/kit/env.ts';
import type { ManagerStatus } from '../../../shared/wire/gen/types.ts';
import type { Authorities } from '../../cluster/ca/external.ts';
import type { Store } from '../../cluster/store/transaction.ts';

/** Raft's view of the managers. */
export type Members = {
  /** A node's raft member; undefined if it has none. */
  readonly byNode: (nodeId: string) => ManagerStatus | undefined;
  /** Whether removing a member keeps the quorum, and a text that lists unreachable members. */
  readonly judgeRemoval: (raftId: bigint) => {
    readonly allowed: boolean;
    readonly missing: string;
  };
};

/** Generates tokens and keys whose format belongs to the CA and the key encryption. */
export type KeyMaker = {
  /** A fresh join token for the cluster whose root certificates are given in PEM. */
  readonly newJoinToken: (rootPem: string, fips: boolean) => string;
  /** A fresh key for locked managers: 32 random bytes. */
  readonly newUnlockKey: () => Uint8Array;
};

export type ControlContext = {
  readonly store: Store;
  readonly env: Env;
  readonly members: Members;
  readonly keys: KeyMaker;
  /** The client for external CAs. */
  readonly authorities: Authorities;
  /** Why the named plugin cannot provide secrets; undefined if it can. */
  readonly secretDriverProblem: (name: string) => Promise<string | undefined>;
  /** Yields to the event loop, between the pieces of a long list. */
  readonly nextTurn: () => Promise<void>;
};
