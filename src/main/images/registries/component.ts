/** A manager's `Registries` service, and the leader's jobs. Their code is loaded when it is needed. */
import { implement, type Implementation } from '../../rpc/service.ts';
import type { Job, JobTerm } from '../../store/controller.ts';
import type { RegistriesContext } from './context.ts';
import { loginsController, unusedImagesController } from './controller.ts';
import { MixedImages } from './mixed-images.ts';
import { allLogins } from './stored.ts';

const handlers = () => import('./service.ts');

export const registriesService = (context: RegistriesContext): Implementation =>
  implement('Registries', {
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
    ListMixedImages: async ({ serviceIds }) => {
      return { mixed: await new MixedImages(context).find(serviceIds) };
    },
  });

export const registriesJobs = (term: JobTerm, context: RegistriesContext): Job[] => [
  loginsController(term, async (login) =>
    (await import('./helpers.ts')).runHelper(context, login, term.signal),
  ),
  unusedImagesController(term, {
    list: () => context.links.list('EngineImages').map(({ nodeId }) => nodeId),
    collect: async (nodeId) => {
      const client = () => context.links.client(nodeId, 'EngineImages');
      await (await import('./collection.ts')).collectImages(term, nodeId, client);
    },
  }),
];
