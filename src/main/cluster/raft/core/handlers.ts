/** A role's step function, as one handler per message type. */
import type { Message, MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import type { RaftState } from './raft-state.ts';

export type Handler = (raft: RaftState, message: Message) => void;

/** Messages without a handler are ignored. */
export type Handlers = { readonly [type in MessageType]?: Handler };
