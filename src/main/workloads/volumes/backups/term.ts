/** What the leader's backup code shares during one term. */
import type { Repository } from '../../../../shared/restic/repository.ts';
import type { ServiceClient } from '../../../../shared/rpc/service.ts';
import type { BackupRepository } from '../../../../shared/wire/gen/backups.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import { nodesOfMachine } from '../machines.ts';
import type { ClaimFiles } from './claim-files.ts';
import type { BackupsContext } from './context.ts';
import type { RepositoryStacks } from './repository-stacks.ts';

/** Runs work in order where its keys overlap. Restic refuses a repository that another run has locked. */
export class KeyedQueue {
  readonly #tails = new Map<string, Promise<unknown>>();

  isBusy(key: string): boolean {
    return this.#tails.has(key);
  }

  run<T>(keys: readonly string[], work: () => Promise<T>): Promise<T> {
    const result = Promise.all(keys.flatMap((key) => this.#tails.get(key) ?? [])).then(work);
    const tail = Promise.allSettled([result]).finally(() => {
      for (const key of keys) if (this.#tails.get(key) === tail) this.#tails.delete(key);
    });
    for (const key of keys) this.#tails.set(key, tail);
    return result;
  }

  async drain(): Promise<void> {
    await Promise.all(this.#tails.values());
  }
}

export type Term = BackupsContext & {
  readonly store: Store;
  /** Random, because a cluster that went back to a snapshot repeats the numbers of raft's terms. */
  readonly termId: string;
  readonly stacks: RepositoryStacks;
  readonly claimFiles: ClaimFiles;
  /** For listings and the retention. */
  readonly open: (
    access: BackupRepository,
    signal: AbortSignal,
  ) => Promise<Pick<Repository, 'snapshots' | 'remove'>>;
  /** By the ID of a volume's record, or of a target for its cluster repository. A pause ID is busy while its restore point is being made. */
  readonly queue: KeyedQueue;
};

/** A connected node that has the volume. Several nodes may share one engine. */
export function linkedHome(
  { store, servesBackups }: Term,
  { home }: VolumeRecord,
): string | undefined {
  const nodes = store.view((view) => nodesOfMachine(view, home?.nodeId ?? ''));
  const ids = nodes.map(({ id }) => id).filter(servesBackups);
  return ids.find((id) => id === home?.nodeId) ?? ids[0];
}

/** @throws Error with the cause if the volume's node cannot be called */
export function homeClient(term: Term, record: VolumeRecord): ServiceClient<'NodeBackups'> {
  const linked = linkedHome(term, record);
  if (linked !== undefined) return term.client(linked);
  const { nodeId = '', hostname = '' } = record.home ?? {};
  const node = term.store.view((view) => view.nodes.get(nodeId));
  if (node === undefined) throw new Error(`node ${hostname} was removed from the cluster`);
  if (node.status.state === NodeStatusState.DOWN) throw new Error(`node ${hostname} is down`);
  return term.client(nodeId);
}
