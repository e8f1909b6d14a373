/** The leader's health check of a joining manager, at the address that the manager advertises. */
import { HealthCheckResponseServingStatus as Serving } from '../../../shared/wire/gen/health.ts';
import type { Channel } from '../rpc/client.ts';
import { Code, hasCode, RpcError } from '../../../shared/rpc/errors.ts';

/** Timeout for the joining manager to respond. */
const DIAL_BACK_MS = 5000;

/** The implementation of the responding manager. */
export type Make = 'skein' | 'engine';

/** @throws RpcError Unknown if there is no response, or the server does not serve raft. */
export async function dialBack(
  connect: (address: string) => Channel,
  address: string,
): Promise<Make> {
  using channel = connect(address);
  const answer = channel
    .service('Health')
    .Check({ service: 'Raft' }, { timeoutMs: DIAL_BACK_MS })
    .catch((error: unknown) => {
      const why = error instanceof RpcError ? error.goText : String(error);
      throw new RpcError(
        Code.UNKNOWN,
        `could not connect to prospective new cluster member using its advertised address: ${why}`,
      );
    });
  const { status } = await answer;
  if (status === Serving.SERVING) return await makeOf(channel);
  const name = Object.entries(Serving).find(([, value]) => value === status)?.[0] ?? status;
  throw new RpcError(Code.UNKNOWN, `health check returned status ${name}`);
}

async function makeOf(channel: Channel): Promise<Make> {
  try {
    await channel.service('Health').Check({ service: 'Skein' }, { timeoutMs: DIAL_BACK_MS });
    return 'skein';
  } catch (error) {
    if (!hasCode(error, Code.NOT_FOUND)) throw error;
    return 'engine';
  }
}
