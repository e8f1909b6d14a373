/** Receives raft messages, through SwarmKit's `Raft` service and the batched `Replication`. */
import { RaftMember } from '../../../../shared/wire/gen/raft.ts';
import { type Message, MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import { WireError } from '../../../../shared/wire/runtime.ts';
import type { Log } from '../../../log.ts';
import type { Caller } from '../../rpc/authorise.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { implement, type Implementation } from '../../rpc/service.ts';
import { reachableAddress, stillRuns } from '../membership.ts';
import { join } from './chunks.ts';
import { REMOVED_TEXT } from './peer.ts';

/** The receiving member. */
export type Receiver = {
  /** 0 until this node is a member. */
  readonly raftId: () => bigint;
  readonly members: () => readonly RaftMember[];
  readonly isRemoved: (raftId: bigint) => boolean;
  /** Records the announced address of a member that is unknown or has moved. */
  readonly meet: (member: RaftMember) => void;
  /** Whether the member still runs at its known address, so that a sender with this other one is a copy. */
  readonly isCopy: (member: RaftMember, announced: string) => Promise<boolean>;
  /** Looks up the address of an unknown member that announces none. */
  readonly seek: (raftId: bigint, nodeId: string) => void;
  /** Runs a health check against the member. */
  readonly isHealthy: (raftId: bigint) => Promise<boolean>;
  /** @throws WireError */
  readonly receive: (message: Message) => void;
};

const isVote = ({ type }: Message): boolean =>
  type === MessageType.MsgVote || type === MessageType.MsgPreVote;

/** Whether a message is addressed to this member and is allowed from a peer. */
async function isWelcome(receiver: Receiver, message: Message, sender: Sender): Promise<boolean> {
  if (message.to !== receiver.raftId()) return false;
  // Only the leader proposes.
  if (message.type === MessageType.MsgProp) return false;
  if (!isVote(message)) return true;
  if (!receiver.members().some(({ raftId }) => raftId === message.from)) return false;
  // An unreachable candidate would be a useless leader. A Skein manager's pre-vote rules that out, and a
  // check would double the round trips that must fit into its election timeout (RAFT57).
  const isSkein = sender.listensAt !== undefined;
  return isSkein || (await receiver.isHealthy(message.from));
}

/** A message's sender, as identified by the connection. */
export type Sender = Pick<Caller, 'nodeId' | 'remoteAddress' | 'listensAt'>;

/**
 * Learns the sender's address. A member that joined or moved while this one was down may now lead.
 * Its entries have the address, but it sends none until it gets a response.
 */
function meetSender(receiver: Receiver, message: Message, sender: Sender): void {
  const { nodeId, remoteAddress, listensAt } = sender;
  if (message.to !== receiver.raftId()) return;
  const known = receiver.members().find(({ raftId }) => raftId === message.from);
  if (listensAt === undefined) {
    if (known === undefined) receiver.seek(message.from, nodeId);
    return;
  }
  if (known?.addr === listensAt || (known !== undefined && known.nodeId !== nodeId)) return;
  const addr = reachableAddress(listensAt, remoteAddress);
  if (known?.addr === addr) return;
  receiver.meet(RaftMember.create({ raftId: message.from, nodeId, addr }));
}

/**
 * Delivers a message to the member, or ignores it.
 * @throws RpcError NotFound if its sender was removed
 */
export async function take(
  receiver: Receiver,
  message: Message | undefined,
  sender: Sender,
  log: Log,
): Promise<void> {
  if (message === undefined) return;
  if (receiver.isRemoved(message.from)) throw new RpcError(Code.NOT_FOUND, REMOVED_TEXT);
  const { listensAt } = sender;
  const known = receiver.members().find(({ raftId }) => raftId === message.from);
  const hasMoved =
    known !== undefined &&
    listensAt !== undefined &&
    known.addr !== listensAt &&
    known.addr !== reachableAddress(listensAt, sender.remoteAddress);
  if (hasMoved && (await receiver.isCopy(known, listensAt))) throw stillRuns(known);
  meetSender(receiver, message, sender);
  if (!(await isWelcome(receiver, message, sender))) {
    const { type, from, to } = message;
    log.debug({ type, from: from.toString(16), to: to.toString(16) }, 'ignored a raft message');
    return;
  }
  try {
    receiver.receive(message);
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    throw new RpcError(Code.INVALID_ARGUMENT, error.message);
  }
}

export function raftService(receiver: Receiver, log: Log): Implementation {
  return implement('Raft', {
    ProcessRaftMessage: async ({ message }, caller) => {
      await take(receiver, message, caller, log);
      return {};
    },
    StreamRaftMessage: async (pieces, caller) => {
      await take(receiver, await join(pieces), caller, log);
      return {};
    },
    ResolveAddress: ({ raftId }) => {
      const member = receiver.members().find((known) => known.raftId === raftId);
      if (member !== undefined) return { addr: member.addr };
      throw new RpcError(Code.NOT_FOUND, `member ${raftId.toString(16)} not found`);
    },
  });
}

export function replicationService(receiver: Receiver, log: Log): Implementation {
  return implement('Replication', {
    Carry: async (messages, caller) => {
      for await (const { message } of messages) await take(receiver, message, caller, log);
      return {};
    },
  });
}
