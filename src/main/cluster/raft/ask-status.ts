/** Queries other managers for their status, which works without a leader. */
import { HealthCheckResponseServingStatus as Serving } from '../../../shared/wire/gen/health.ts';
import type { ManagerReport } from '../../../shared/wire/gen/operations.ts';
import type { Log } from '../../log.ts';
import { LISTENS_AT } from '../rpc/authorise.ts';
import type { CallOptions } from '../../../shared/rpc/service.ts';
import type { Channel } from '../rpc/client.ts';
import { Code, hasCode, RpcError } from '../../../shared/rpc/errors.ts';

/** Timeout per manager. */
const ASK_TIMEOUT_MS = 2000;

export type Asking = {
  readonly log: Log;
  readonly signal: AbortSignal;
  /** The caller's address, which the queried managers then use for raft messages. */
  readonly listensAt?: string;
};

/** A manager that responded. */
export type Answering = {
  readonly address: string;
  /** Undefined for a Docker Engine, which is a raft member but gives no report. */
  readonly report: ManagerReport | undefined;
};

/**
 * Queries one manager.
 * @returns its report; undefined for a Docker Engine that is a raft member
 * @throws on timeout, or if a Docker Engine is not a raft member
 */
export async function askManager(
  channel: Channel,
  call: CallOptions & { readonly timeoutMs: number },
): Promise<ManagerReport | undefined> {
  const untilMs = performance.now() + call.timeoutMs;
  try {
    return (await channel.service('Operations').Status({}, call)).manager;
  } catch (error) {
    if (!hasCode(error, Code.UNIMPLEMENTED)) throw error;
  }
  const timeoutMs = Math.max(1, Math.ceil(untilMs - performance.now()));
  const health = channel.service('Health');
  const { status } = await health.Check({ service: 'Raft' }, { ...call, timeoutMs });
  if (status === Serving.SERVING) return undefined;
  throw new RpcError(Code.FAILED_PRECONDITION, 'the manager has not joined the raft group yet');
}

/** Queries these addresses and returns the managers that respond. */
export async function askStatus(
  addresses: readonly string[],
  connect: (address: string) => Channel,
  { log, signal, listensAt }: Asking,
): Promise<readonly Answering[]> {
  const metadata = listensAt === undefined ? {} : { [LISTENS_AT]: listensAt };
  const ask = async (address: string): Promise<readonly Answering[]> => {
    try {
      using channel = connect(address);
      const report = await askManager(channel, { timeoutMs: ASK_TIMEOUT_MS, signal, metadata });
      return [{ address, report }];
    } catch (error) {
      signal.throwIfAborted();
      log.debug({ error, address }, 'cannot get the status of a manager');
      return [];
    }
  };
  return (await Promise.all(addresses.map(ask))).flat();
}
