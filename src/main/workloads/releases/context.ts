/** What the `Releases` service needs of its manager. */
import type { Env } from '../../../shared/kit/env.ts';
import type { Store, Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import type { StackLockHolder } from '../../../shared/wire/gen/releases.ts';
import type { Reports } from '../../../shared/model/services/databases.ts';

export type ReleasesContext = {
  readonly store: Store;
  /** With the leader's clock. */
  readonly env: Pick<Env, 'nowMs' | 'newId'>;
  /** The restore that a deploy of the stack must wait for. */
  readonly restoreHolding?: (view: View, stack: string) => StackLockHolder | undefined;
  /** Lets a restored cluster start a stack whose deploy begins (BAK141). */
  readonly releaseStack?: (tx: Transaction, stack: string, changed: readonly string[]) => void;
  /** When each stack's last deploy failed (RLS94). Only in memory. */
  readonly failedDeploys?: Map<string, number>;
  readonly reportsOf: (view: View) => Reports;
  readonly hasImage: (view: View, digest: string) => boolean;
};
