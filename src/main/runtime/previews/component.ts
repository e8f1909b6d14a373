/** A manager's `Previews` service, and the checks in front of its other services. Their code is loaded by the first call. */
import { previewOfCall } from '../../../shared/rpc/preview-header.ts';
import { authorOf } from '../../cluster/rpc/author.ts';
import { type AnyHandler, implement, type Implementation } from '../../cluster/rpc/service.ts';
import { dropPreview, PREVIEWS } from '../../workloads/previews/stored.ts';
import type { PreviewsContext } from './service.ts';

const service = () => import('./service.ts');

export const previewsService = (context: PreviewsContext): Implementation =>
  implement('Previews', {
    ListPreviews: async ({ pattern }) => ({
      previews: (await service()).listPreviews(context, pattern),
    }),
    ClaimPreview: async ({ stack }, caller, call) => {
      await (await service()).claimPreview(context, stack, authorOf(caller, call));
      return {};
    },
    MakeOrdinary: ({ stack }) =>
      context.store.update((tx) => {
        dropPreview(tx, stack);
        return {};
      }),
  });

/** Puts `guard.ts` in front of the calls of clients. A cluster without previews skips it. */
export function guardingPreviews(
  context: Pick<PreviewsContext, 'store' | 'env'>,
  { service: name, methods }: Implementation,
): Implementation {
  return {
    service: name,
    methods: methods.map(({ method, handler }) => {
      if (method.access === undefined || method.requestStream || method.responseStream)
        return { method, handler };
      const guarded: AnyHandler = (request, caller, call) => {
        const named = previewOfCall(Object(call));
        if (named === undefined && context.store.view((view) => PREVIEWS.all(view)).length === 0)
          return handler(request, caller, call);
        return import('./guard.ts').then(({ guard }) =>
          guard(context, { method, request, named }, () => handler(request, caller, call)),
        );
      };
      return { method, handler: guarded };
    }),
  };
}
