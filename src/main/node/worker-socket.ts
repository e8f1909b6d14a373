/**
 * The control socket of a node that is no manager: it can only leave. Whatever else is asked there is
 * refused in words, as a user who is on the wrong machine needs them.
 */
import { SERVICES } from '../../shared/wire/gen/services.ts';
import type { SecurityContext } from '../ca/security-context.ts';
import type { Log } from '../log.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { Health } from '../rpc/health.ts';
import { listenSocket } from '../rpc/listener.ts';
import { implement, type Implementation } from '../rpc/service.ts';
import { heldText } from '../volumes/held.ts';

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
  /** The message of a refusal, if the node is not an ordinary worker. */
  readonly refusal?: () => string | undefined;
  /** Whether the node still counts toward the quorum, though its manager has stopped. */
  readonly isMember?: () => boolean;
  /** The volumes whose only data this node has. */
  readonly heldVolumes?: (() => Promise<readonly string[]>) | undefined;
};

/** @throws when another process answers there, or this one may not make a socket there */
export async function listenAsWorker(options: WorkerSocketOptions): Promise<AsyncDisposable> {
  const { path, security, log, onLeave, heldVolumes, refusal, isMember } = options;
  const refuse = (): never => {
    throw new RpcError(Code.FAILED_PRECONDITION, refusal?.() ?? NOT_A_MANAGER);
  };
  const refusing = (name: keyof typeof SERVICES): Implementation => {
    const methods = Object.keys(SERVICES[name]).map((method) => [method, refuse]);
    return implement(name, Object.fromEntries(methods));
  };
  const listener = await listenSocket({
    path,
    credentials: security.credentials,
    services: [
      new Health([]).service,
      refusing('Backups'),
      refusing('Control'),
      refusing('Certificates'),
      refusing('Logs'),
      refusing('Images'),
      refusing('ImageBlobs'),
      refusing('Console'),
      refusing('Operator'),
      refusing('Problems'),
      refusing('Registries'),
      refusing('Usage'),
      refusing('Volumes'),
      refusing('Mounts'),
      implement('Operations', {
        Leave: async ({ force }) => {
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
        Status: refuse,
        ListFeatures: refuse,
        AskToLead: refuse,
        Backup: refuse,
        RotateDataKey: refuse,
        Unlock: refuse,
      }),
    ],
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
