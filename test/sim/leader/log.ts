/** The log of a simulated leader. */
import { type Log, silentLog } from '../../../src/main/log.ts';
import { StoreError } from '../../../src/main/cluster/store/transaction.ts';
import { RpcError } from '../../../src/shared/rpc/errors.ts';
import type { World } from '../world.ts';

/** Refused writes and failed calls are normal. Any other logged error fails the run. */
export function logOf(world: World): Log {
  const judge = ({ error }: Readonly<Record<string, unknown>>): void => {
    const isExpected = error instanceof StoreError || error instanceof RpcError;
    if (error !== undefined && !isExpected) world.fail(error);
  };
  return { ...silentLog, warn: judge, error: judge };
}
