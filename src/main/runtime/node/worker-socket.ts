/**
 * The control socket of a node that is no manager: it can only leave, and lift a fence. Whatever else is asked there is
 * refused in words, as a user who is on the wrong machine needs them.
 */
import type { SecurityContext } from '../../cluster/ca/security-context.ts';
import type { Log } from '../../log.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { listenSocket } from '../../cluster/rpc/listener.ts';
import { refusingServices } from './refusing-services.ts';
import { heldText } from '../../workloads/volumes/held.ts';

export const NOT_A_MANAGER =
  'this node is not a manager: workers cannot view or change cluster state. Run the ' +
  'command on a manager, or promote this node with "skein node promote" on a manager';

const STILL_A_MEMBER =
  'cannot remove this node from the cluster: it is a manager, though stopped; demote it first, or use --force';

export type WorkerSocketOptions = {
  readonly path: string;
  readonly security: SecurityContext;
  readonly log: Log;
  /** Somebody on this machine wants the node to leave the cluster. */
  readonly onLeave: () => void;
  /** Lifts a volume's fence on this node. @throws RpcError if that is refused */
  readonly unfence?: ((name: string) => Promise<void>) | undefined;
  /** The message of a refusal, if the node is not an ordinary worker. */
  readonly refusal?: () => string | undefined;
  /** Whether the node still counts toward the quorum, though its manager has stopped. */
  readonly isMember?: () => boolean;
  /** The volumes whose only data this node has. */
  readonly heldVolumes?: (() => Promise<readonly string[]>) | undefined;
};

/** @throws when another process answers there, or this one may not make a socket there */
export async function listenAsWorker(options: WorkerSocketOptions): Promise<AsyncDisposable> {
  const { path, security, log, onLeave, heldVolumes, refusal, isMember, unfence } = options;
  const refuse = (): never => {
    throw new RpcError(Code.FAILED_PRECONDITION, refusal?.() ?? NOT_A_MANAGER);
  };
  const listener = await listenSocket({
    path,
    credentials: security.credentials,
    services: refusingServices(refuse, {
      UnfenceVolume: ({ name }: { readonly name: string }) =>
        unfence?.(name).then(() => ({})) ?? refuse(),
      Leave: async ({ force }: { readonly force: boolean }) => {
        if (!force && isMember?.() === true)
          throw new RpcError(Code.FAILED_PRECONDITION, STILL_A_MEMBER);
        const held = force ? [] : ((await heldVolumes?.()) ?? []);
        if (held.length > 0) {
          const text = `cannot remove this node from the cluster: ${heldText(held)}`;
          throw new RpcError(Code.FAILED_PRECONDITION, text);
        }
        onLeave();
        return {};
      },
    }),
    self: () => ({ ...security.identity, remoteAddress: '' }),
    log,
  });
  const unwatch = security.watch(({ credentials }) => listener.useCredentials(credentials));
  return {
    [Symbol.asyncDispose]: async () => {
      unwatch();
      await listener.stop(ANSWER_MS);
    },
  };
}

/** For an answer that is on its way when the socket is closed. */
const ANSWER_MS = 500;
