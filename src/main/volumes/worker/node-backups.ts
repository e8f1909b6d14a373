/** A node's `NodeBackups` service, which passes each call to the volumes thread. */
import { whyOf } from '../../../shared/kit/why.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import { implement, type Implementation } from '../../rpc/service.ts';

type Request = (method: string, payload: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>;

export function nodeBackups(request: Request): Implementation {
  const passOn =
    <In, Out>(name: string, method: { request: Codec<In>; response: Codec<Out> }) =>
    async (message: In, _caller: unknown, { signal }: { signal: AbortSignal }): Promise<Out> => {
      const answer = await request(name, method.request.encode(message), signal).catch(
        (error: unknown) => {
          throw failedPrecondition(whyOf(error));
        },
      );
      return method.response.decode(answer);
    };
  const { Backup, Maintain, RunHook } = SERVICES.NodeBackups;
  return implement('NodeBackups', {
    Backup: passOn('Backup', Backup),
    Maintain: passOn('Maintain', Maintain),
    CheckHookService: () => ({}),
    RunHook: passOn('RunHook', RunHook),
  });
}
