/** The control socket of a manager that is locked: it takes the unlock key, and refuses all else in words. */
import { abortable } from '../../../shared/kit/abortable.ts';
import { certificateRequest, newKey } from '../../base/x509/certificates.ts';
import { type KeyFiles, LockedError } from '../../cluster/ca/key-files.ts';
import { RootCa } from '../../cluster/ca/root.ts';
import type { Log } from '../../log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { type Credentials, listenSocket } from '../../cluster/rpc/listener.ts';
import { refusingServices } from './refusing-services.ts';
import type { LocalManager } from './http/thread-calls.ts';

const LOCKED = 'this manager is locked; unlock it with "skein cluster unlock"';

/** For an answer that is on its way when the socket is closed. */
const ANSWER_MS = 500;

const refuse = (): never => {
  throw new RpcError(Code.FAILED_PRECONDITION, LOCKED);
};

/** Good for nothing but this socket, whose clients ask for no name: the node's own are locked. */
async function passing(nowMs: number): Promise<Credentials> {
  const root = await RootCa.create(nowMs);
  const keyPem = await newKey();
  const name = { nodeId: 'locked', organization: 'locked', role: Role.MANAGER };
  const certificatePem = root.issue(certificateRequest(keyPem), name, { nowMs, expiryMs: 0 });
  return { certificatePem, keyPem, rootPem: root.certificatePem };
}

export type LockedOptions = {
  readonly path: string;
  readonly keys: Pick<KeyFiles, 'unlock'>;
  readonly nowMs: () => number;
  readonly log: Log;
  readonly signal: AbortSignal;
  /** Receives the way in for Docker's API, whose calls do not come through the socket. */
  readonly onListening?: (local: LocalManager) => void;
};

/**
 * Resolves when somebody has given the key that opens this node's files.
 * @throws the signal's reason; Error when another process has the socket
 */
export async function untilUnlocked(options: LockedOptions): Promise<void> {
  const { path, keys, nowMs, log, signal } = options;
  const opened = Promise.withResolvers<void>();
  const listener = await listenSocket({
    path,
    credentials: await passing(nowMs()),
    services: refusingServices(refuse, {
      Unlock: async ({ unlockKey }: { readonly unlockKey: Uint8Array }) => {
        await tryKey(keys, unlockKey);
        opened.resolve();
        return {};
      },
    }),
    self: () => ({ nodeId: '', organization: '', roles: [Role.MANAGER], remoteAddress: '' }),
    log,
  });
  options.onListening?.({ call: listener.call, storeIndex: refuse });
  log.warn({ socket: path }, LOCKED);
  try {
    await abortable(opened.promise, signal);
    log.info({}, 'this manager was unlocked');
  } finally {
    await listener.stop(ANSWER_MS);
  }
}

/** @throws RpcError InvalidArgument for a key that does not open the node's files */
async function tryKey(keys: Pick<KeyFiles, 'unlock'>, unlockKey: Uint8Array): Promise<void> {
  try {
    await keys.unlock(unlockKey);
  } catch (error) {
    if (!(error instanceof LockedError)) throw error;
    throw new RpcError(Code.INVALID_ARGUMENT, 'cannot unlock this manager: invalid unlock key');
  }
}
