/** A node's `NodeBackups` service, which passes each call to the volumes thread. */
import { whyOf } from '../../../../shared/kit/why.ts';
import { notInstalled } from '../../../../shared/model/nodes/programs.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import type { Codec } from '../../../../shared/wire/runtime.ts';
import { programStatus } from '../../../base/kit/programs/status.ts';
import { implement, type Implementation } from '../../../cluster/rpc/service.ts';

type Request = (method: string, payload: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>;

async function refuseUnusable(name: 'restic' | 'rsync', { mayLack = false } = {}): Promise<void> {
  const { problem } = await programStatus(name);
  if (problem === '' || (mayLack && problem === notInstalled(name))) return;
  throw failedPrecondition(problem);
}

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
  const { Advance, Backup, Maintain, RunHook } = SERVICES.NodeBackups;
  return implement('NodeBackups', {
    Backup: async (message, ...call) => {
      await refuseUnusable('restic');
      // A capture by reflink needs no rsync.
      if (!message.noPause) await refuseUnusable('rsync', { mayLack: true });
      return passOn('Backup', Backup)(message, ...call);
    },
    Advance: (message, ...call) =>
      message.barrierId === ''
        ? { isReached: false, isAlone: false }
        : passOn('Advance', Advance)(message, ...call),
    Maintain: async (...call) => {
      await refuseUnusable('restic');
      return passOn('Maintain', Maintain)(...call);
    },
    CheckHookService: () => ({}),
    RunHook: passOn('RunHook', RunHook),
  });
}
