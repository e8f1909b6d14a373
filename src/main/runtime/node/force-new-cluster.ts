/**
 * `--force-new-cluster`: after a permanent loss of quorum, one manager continues as the only member, with the
 * cluster's ID, root CA, nodes and objects (NODE13, NODE14).
 *
 * To prevent a split brain, it is refused while the old cluster can still reach a quorum, and if a flag left over
 * on the command line would split the cluster.
 */
import { RaftMember } from '../../../shared/wire/gen/raft.ts';
import type { Headers } from '../../cluster/ca/encrypted-headers.ts';
import type { KeyFiles } from '../../cluster/ca/key-files.ts';
import type { Log } from '../../log.ts';
import type { Answering } from '../../cluster/raft/ask-status.ts';
import type { LmdbLog } from '../../cluster/raft/log/lmdb-log.ts';
import {
  type GroupInLog,
  soleMember,
  type SoleMember,
} from '../../cluster/raft/log/sole-member.ts';

/** Set if the manager's last start had the flag. */
const FORCED = 'skein-forced';

const isForced = (headers: Headers): boolean => headers[FORCED] === 'true';

function forcedHeaders(headers: Headers): Headers {
  return { ...headers, [FORCED]: 'true' };
}

function unforcedHeaders(headers: Headers): Headers {
  const { [FORCED]: _, ...others } = headers;
  return others;
}

/** Forcing a new cluster is impossible or unsafe. */
export class ForceRefusedError extends Error {
  override readonly name = 'ForceRefusedError';

  constructor(why: string) {
    super(`--force-new-cluster: ${why}`);
  }
}

export type ForceOptions = {
  /** Must be open, with its manager stopped. */
  readonly raftLog: LmdbLog;
  readonly keys: Pick<KeyFiles, 'load' | 'updateHeaders'>;
  readonly nodeId: string;
  readonly clusterId: string;
  /** This manager's new address; empty if it is not known until the manager listens. */
  readonly address: string;
  /** Queries the managers at these addresses, and returns those that respond. */
  readonly askStatus: (addresses: readonly string[]) => Promise<readonly Answering[]>;
  readonly log: Log;
};

/**
 * Makes this manager the only member of the raft group. It is idempotent, and atomic across a crash.
 * @throws ForceRefusedError
 */
export async function forceNewCluster(options: ForceOptions): Promise<void> {
  const { raftLog, keys, nodeId, log } = options;
  const member = raftLog.member();
  if (member === undefined || raftLog.lastIndex() === 0) {
    throw new ForceRefusedError('this manager has not received any cluster state yet');
  }
  const self = RaftMember.create({ ...member, nodeId, addr: options.address || member.addr });
  const { group, persist } = alone(raftLog, self);
  if (group.removed.has(member.raftId)) {
    throw new ForceRefusedError(
      'this manager was removed from the cluster, so its state may be stale; restore a backup instead',
    );
  }
  const others = [...group.members.keys()].filter((raftId) => raftId !== member.raftId);
  if (others.length > 0) await assertLost(options, member.raftId, group);
  // Writes in one event-loop iteration share a transaction, so the others' addresses are removed with them.
  if (persist !== null) await Promise.all([raftLog.save(persist), raftLog.saveMember(self)]);
  await keys.updateHeaders(forcedHeaders);
  log.warn({ removed: others.length }, 'forced a new cluster with this manager as its only member');
}

/** Call at a start without the flag, so that its next use counts as deliberate. */
export async function forgetForce(keys: Pick<KeyFiles, 'load' | 'updateHeaders'>): Promise<void> {
  const stored = await keys.load();
  if (stored !== undefined && isForced(stored.headers)) await keys.updateHeaders(unforcedHeaders);
}

function alone(raftLog: LmdbLog, self: RaftMember): SoleMember {
  using snapshot = raftLog.readSnapshot();
  return soleMember(raftLog, snapshot?.meta, self);
}

async function assertLost(
  { keys, clusterId, askStatus }: ForceOptions,
  own: bigint,
  { members }: GroupInLog,
): Promise<void> {
  if (isForced((await keys.load())?.headers ?? {})) {
    throw new ForceRefusedError(
      "the flag was already applied at this manager's last start, and other managers have " +
        'joined since. Start it without the flag; if the others are lost again, restart it with ' +
        'the flag after that',
    );
  }
  const addresses = [...members.values()].flatMap((member) =>
    member === undefined || member.raftId === own ? [] : [member.addr],
  );
  // A Docker Engine presents the cluster's certificate but sends no report.
  const answering = (await askStatus(addresses)).filter(
    ({ report }) =>
      report === undefined || (report.clusterId === clusterId && members.has(report.raftId)),
  );
  const isLed = answering.some(({ report }) => ![undefined, 0n, own].includes(report?.leader));
  const needed = Math.floor(members.size / 2) + 1;
  if (!isLed && answering.length + 1 < needed) return;
  const running = answering.map(
    ({ address, report }) => `${report?.hostname ?? 'a Docker Engine'} at ${address}`,
  );
  const state =
    running.length === 1 ? 'is still running as a manager' : 'are still running as managers';
  throw new ForceRefusedError(
    `the cluster is not lost: ${running.join(', ')} ${state}. ` +
      'Start this manager without the flag, or stop them first if they should not be part of the new cluster',
  );
}
