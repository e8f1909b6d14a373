/**
 * The `Operations` service: what a manager tells of itself and of its group.
 *
 * It is answered by the manager that was asked, out of its own memory, so it answers also when there is
 * no leader, no quorum, and no other manager.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { timestampOf } from '../../../shared/model/time.ts';
import {
  BackupHeader,
  type BackupPart,
  type ManagerReport,
  type PeerReport,
} from '../../../shared/wire/gen/operations.ts';
import type { RaftMember } from '../../../shared/wire/gen/raft.ts';
import { Peer } from '../../../shared/wire/gen/types.ts';
import { askManager } from '../raft/ask-status.ts';
import type { StoredSnapshot } from '../raft/log/durable-log.ts';
import type { Caller } from '../rpc/authorise.ts';
import type { Channel } from '../rpc/client.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { type Handlers, implement, type Implementation, type Sink } from '../rpc/service.ts';
import type { GroupFeatures } from './group-features.ts';
import { unreached } from './unreached.ts';

/** What another manager gets to answer; all are asked at once. */
const PEER_TIMEOUT_MS = 1500;

export type OperationsOptions = {
  /** This manager as it sees itself now. */
  readonly report: () => Omit<ManagerReport, 'hostname'>;
  /** Where the members are reached, newer than the log knows it if somebody said so. */
  readonly managers: () => readonly RaftMember[];
  /** The name of a node's machine, when it is known. */
  readonly hostname: (nodeId: string) => string;
  readonly connect: (address: string) => Channel;
  readonly features: Pick<GroupFeatures, 'own' | 'all'>;
  /** Another manager asks, and may have said where it is reached. */
  readonly observed: (caller: Caller) => Promise<void>;
  /** Replaces the key of this manager's log; resolves when the old one is gone. */
  readonly rotateDataKey: () => Promise<void>;
  /** A snapshot of all that this manager has applied when it is called. */
  readonly takeSnapshot: () => Promise<StoredSnapshot>;
  /** Asks the leader to transfer leadership to this manager. */
  readonly askToLead: () => void;
  readonly nowMs: () => number;
  /** Makes the node leave the cluster, in the background. @throws RpcError when it may not */
  readonly leave: (force: boolean) => Promise<void>;
  /** Lifts a volume's fence on this node. @throws RpcError if that is refused */
  readonly unfence?: ((name: string) => Promise<void>) | undefined;
};

/** Locked managers have a socket of their own, which takes the key. */
const isOpen = (): never => {
  throw new RpcError(Code.FAILED_PRECONDITION, 'this manager is not locked');
};

export class Operations {
  readonly #options: OperationsOptions;

  constructor(options: OperationsOptions) {
    this.#options = options;
  }

  /** What other nodes may ask: most of it only managers. */
  get forNodes(): Implementation {
    return implement('Operations', this.#handlers());
  }

  /** What may be asked on the control socket. */
  get forOperator(): Implementation {
    const { unfence } = this.#options;
    const Backup: Handlers<'Operations'>['Backup'] = (_request, _caller, sink) =>
      this.#backup(sink);
    const Leave: Handlers<'Operations'>['Leave'] = async ({ force }) => {
      await this.#options.leave(force);
      return {};
    };
    const AskToLead: Handlers<'Operations'>['AskToLead'] = () => {
      this.#options.askToLead();
      return {};
    };
    return implement('Operations', {
      ...this.#handlers(),
      AskToLead,
      Backup,
      Leave,
      Unlock: isOpen,
      ...(unfence && { UnfenceVolume: ({ name }) => unfence(name).then(() => ({})) }),
    });
  }

  #handlers(): Omit<
    Handlers<'Operations'>,
    'AskToLead' | 'Backup' | 'Leave' | 'UnfenceVolume' | 'Unlock'
  > {
    return {
      Status: async ({ withPeers }, caller) => {
        if (!caller.local) await this.#options.observed(caller);
        const manager = this.#own();
        const others = manager.members.filter(({ raftId }) => raftId !== manager.raftId);
        const asked = withPeers ? others.map((member) => this.#ask(member)) : [];
        return { manager, peers: await Promise.all(asked) };
      },
      FindManagers: () => ({
        managers: this.#options.managers().map(({ nodeId, addr }) => Peer.create({ nodeId, addr })),
      }),
      ListFeatures: async ({ withPeers }) => {
        const { features } = this.#options;
        return { managers: withPeers ? await features.all() : [features.own()] };
      },
      RotateDataKey: async () => {
        await this.#options.rotateDataKey();
        return {};
      },
    };
  }

  /** Reads the log's own snapshot, at its reader's pace: the store goes on meanwhile. */
  async #backup(sink: Sink<BackupPart>): Promise<void> {
    const { takeSnapshot, report, nowMs } = this.#options;
    const time = timestampOf(nowMs());
    const { clusterId, leader } = report();
    using snapshot = await takeSnapshot();
    const { index, term, members, removed } = snapshot.meta;
    const group = { members, removedMembers: removed, led: leader !== 0n };
    const header = BackupHeader.create({ clusterId, index, term, time, ...group });
    await sink.write({ part: { case: 'header', value: header } });
    for (const piece of snapshot.chunks) {
      await sink.write({ part: { case: 'piece', value: piece } });
      await nextTurn();
    }
  }

  #own(): ManagerReport {
    const report = this.#options.report();
    return { ...report, hostname: this.#options.hostname(report.nodeId) };
  }

  /** Never rejects: what goes wrong is the answer. */
  async #ask(member: RaftMember): Promise<PeerReport> {
    const { connect, hostname } = this.#options;
    const about = { member, hostname: hostname(member.nodeId) };
    try {
      using channel = connect(member.addr);
      const manager = await askManager(channel, { timeoutMs: PEER_TIMEOUT_MS });
      return { ...about, manager, error: '', engine: manager === undefined };
    } catch (error) {
      const why = unreached(member.addr, error);
      return { ...about, manager: undefined, error: why, engine: false };
    }
  }
}
