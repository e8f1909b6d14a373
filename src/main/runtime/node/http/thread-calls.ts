/** Answers the calls of one HTTP thread, at the pace at which that thread reads. */
import { type ReplyMessage, Responder } from '../../../../shared/lanes/calls.ts';
import type { ManagerCalls } from '../../../../shared/lanes/http.ts';
import type { Sender } from '../../../../shared/lanes/lane.ts';
import type { SharedStoreIndex } from '../../../../shared/lanes/store-index.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { CallEnded } from '../../../cluster/rpc/live-calls.ts';
import type { LocalCall } from '../../../cluster/rpc/local-calls.ts';
import { statusOf } from '../../../cluster/rpc/status.ts';

/** What the HTTP thread needs of a manager. */
export type LocalManager = {
  readonly call: (call: LocalCall, bearer?: string) => Promise<void>;
  readonly storeIndex: (signal: AbortSignal, shared: SharedStoreIndex) => Promise<number>;
};

/** Takes the place of a manager that has stopped, and answers every call with the reason. */
export function refusingManager(reason: string): LocalManager {
  const refuse = (): Promise<never> => Promise.reject(new RpcError(Code.UNAVAILABLE, reason));
  return { call: refuse, storeIndex: refuse };
}

export function threadCalls(
  lane: Sender<ReplyMessage>,
  localManager: () => LocalManager | undefined,
  sharedIndex: SharedStoreIndex,
): Responder<ManagerCalls> {
  const manager = (): LocalManager => {
    const found = localManager();
    if (found === undefined) throw new RpcError(Code.UNAVAILABLE, 'this node is not a manager');
    return found;
  };
  return new Responder<ManagerCalls>(
    lane,
    {
      rpc: (rpc, call) => {
        const { signal, write } = call;
        const moreRequests = rpc.moreRequests ?? call.input();
        return manager().call({ ...rpc, moreRequests, signal, write }, rpc.bearer);
      },
      storeIndex: (_, { signal }) => manager().storeIndex(signal, sharedIndex),
    },
    { failureOf: statusOf, cancelled: () => new CallEnded() },
  );
}
