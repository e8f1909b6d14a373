/** A manager's `Registries` service, and the leader's jobs. Their code is loaded when it is needed. */
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import { implement, type Implementation } from '../../../cluster/rpc/service.ts';
import type { Job, JobTerm } from '../../../cluster/store/controller.ts';
import type { RegistriesContext } from './context.ts';
import { loginsController, unusedImagesController } from './controller.ts';
import { MixedImages } from './mixed-images.ts';
import type { ServicePullContext, ServicePulls } from './pull-service-image.ts';
import { allLogins } from './stored.ts';

const handlers = () => import('./service.ts');

export function registriesService(
  context: RegistriesContext,
  ahead: Omit<ServicePullContext, 'store'>,
): Implementation {
  let pulls: ServicePulls | undefined;
  return implement('Registries', {
    PullServiceImage: async (request, _, { signal }) => {
      const loaded = await import('./pull-service-image.ts');
      pulls ??= new loaded.ServicePulls({ ...ahead, store: context.store });
      return pulls.pull(request, signal);
    },
    LoginRegistry: async (request, _, { signal }) =>
      (await handlers()).login(context, request, signal),
    LogoutRegistry: async ({ host }) => {
      await (await handlers()).logout(context, host);
      return {};
    },
    ListRegistryLogins: () => ({
      logins: context.store
        .view(allLogins)
        .map(({ login }) => login)
        .toSorted((a, b) => (a.host < b.host ? -1 : 1)),
    }),
    ResolveImage: async (request, _, { signal }) =>
      (await handlers()).resolve(context, request, signal),
    ListMixedImages: async ({ serviceIds, findsReloaded }) => {
      if (findsReloaded)
        return (await import('./reloaded-images.ts')).findReloaded(context, serviceIds);
      const mixed = await new MixedImages(context).find(serviceIds);
      return { mixed, reloadedIds: [], uncheckedIds: [] };
    },
  });
}

/** @param comingTo the tasks whose images a node has pulled in advance */
export const registriesJobs = (
  term: JobTerm,
  context: RegistriesContext,
  comingTo: (nodeId: string) => readonly Task[] = () => [],
): Job[] => [
  loginsController(term, async (login) =>
    (await import('./helpers.ts')).runHelper(context, login, term.signal),
  ),
  unusedImagesController(term, {
    list: () => context.links.list('EngineImages').map(({ nodeId }) => nodeId),
    collect: async (nodeId) => {
      const client = () => context.links.client(nodeId, 'EngineImages');
      await (
        await import('./collection.ts')
      ).collectImages(term, nodeId, client, () => comingTo(nodeId));
    },
  }),
];
