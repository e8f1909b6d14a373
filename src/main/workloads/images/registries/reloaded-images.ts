/** Finds the services whose image was loaded again under its tag. Only the nodes' engines know that (REG12). */
import { isImmutable } from '../../../../shared/spec/image-names.ts';
import type { ListMixedImagesResponse } from '../../../../shared/wire/gen/registries.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { RegistriesContext } from './context.ts';

const TIMEOUT_MS = 5000;

type Context = Pick<RegistriesContext, 'links'> & {
  readonly store: Pick<RegistriesContext['store'], 'view'>;
};

const tasksByTag = (view: View, serviceId: string) =>
  view.tasks.byService(serviceId).flatMap((row) => {
    const { id, nodeId, state, desiredState } = row;
    const { runtime } = row.shared().spec;
    const isLive = state <= TaskState.RUNNING && desiredState <= TaskState.RUNNING;
    if (!isLive || runtime?.case !== 'container' || isImmutable(runtime.value.image)) return [];
    return { id, nodeId, serviceId, tag: runtime.value.image };
  });

export async function findReloaded(
  { store, links }: Context,
  serviceIds: readonly string[],
): Promise<ListMixedImagesResponse> {
  const tasks = store.view((view) => serviceIds.flatMap((id) => tasksByTag(view, id)));
  const byNode = Map.groupBy(tasks, ({ nodeId }) => nodeId);
  const { answers, silent } = await links.askAll(
    links.list('EngineImages').flatMap(({ nodeId }) => (byNode.has(nodeId) ? nodeId : [])),
    'EngineImages',
    async (client, options, nodeId) => {
      const tags = Object.fromEntries((byNode.get(nodeId) ?? []).map(({ id, tag }) => [id, tag]));
      return new Set((await client.ListRunningImages({ tags }, options)).reloadedTaskIds);
    },
    { timeoutMs: TIMEOUT_MS },
  );
  const servicesOf = (some: typeof tasks): string[] => [
    ...new Set(some.map(({ serviceId }) => serviceId)),
  ];
  return {
    mixed: [],
    reloadedIds: servicesOf(tasks.filter(({ id, nodeId }) => answers.get(nodeId)?.has(id))),
    uncheckedIds: servicesOf(tasks.filter(({ nodeId }) => silent.has(nodeId))),
  };
}
