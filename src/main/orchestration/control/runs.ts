/** The `Runs` service. The manager derives a run's spec from a stored service, or from a spec that the caller could deploy. */
import { isRun } from '../../../shared/model/services/runs.ts';
import { failedPrecondition, found } from '../../../shared/rpc/refusals.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';
import type { ControlContext } from './context.ts';
import { createService } from './services.ts';

export const runHandlers = (context: ControlContext): Handlers<'Runs'> => ({
  CreateRun: async (request) => {
    const { planRun } = await import('../leader/runs/spec.ts');
    const { spec, readOnly } = context.store.head((view) =>
      planRun(view, request, context.env.newId()),
    );
    const { id } = await createService(context, { spec });
    return { serviceId: id, name: spec.annotations.name, readOnly };
  },
  RemoveRun: ({ serviceId }) =>
    context.store.update((tx) => {
      const { annotations } = found(tx.services.get(serviceId), 'service', serviceId).spec;
      if (!isRun(annotations))
        throw failedPrecondition(`${annotations.name} is not a one-off command`);
      tx.services.remove(serviceId);
      return {};
    }),
});
