/** Finds services whose running tasks have different images under one tag. Only the nodes' engines know that. */
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { containerOf } from '../../../../shared/spec/edit.ts';
import { isImmutable } from '../../../../shared/spec/image-names.ts';
import type { MixedImage, RunningImage } from '../../../../shared/wire/gen/registries.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { RegistriesContext } from './context.ts';

const TIMEOUT_MS = 2000;

type Context = Pick<RegistriesContext, 'links'> & {
  readonly store: Pick<RegistriesContext['store'], 'view'>;
};
type Reported = RunningImage & { readonly nodeId: string };

const hasSeveral = (images: readonly RunningImage[]): boolean =>
  images.some(({ content }) => content !== images[0]?.content);

/** @param reports those of one service. The store decides which tasks count, and what their tag is. */
function mixedIn(view: View, serviceId: string, reports: readonly Reported[]): MixedImage[] {
  const tasks = reports.flatMap((report) =>
    report.taskIds.flatMap((id) => {
      const row = view.tasks.get(id);
      if (row?.nodeId !== report.nodeId || row.serviceId !== serviceId) return [];
      const { runtime } = row.shared().spec;
      const isRunning = row.state === TaskState.RUNNING && row.desiredState <= TaskState.RUNNING;
      if (!isRunning || runtime?.case !== 'container') return [];
      return [{ ...report, image: runtime.value.image }];
    }),
  );
  const nameOf = ({ nodeId }: Reported): string => {
    const node = view.nodes.get(nodeId);
    return node === undefined ? nodeId : nodeName(node);
  };
  // A tag has a different image for each platform.
  const groups = Map.groupBy(tasks, ({ image, platform }) => `${image} ${platform}`);
  return [...groups.values()].filter(hasSeveral).map((group) => ({
    serviceId,
    image: group[0]?.image ?? '',
    variants: [...Map.groupBy(group, ({ content }) => content).values()]
      .map((same) => ({
        imageId: same.map(({ imageId }) => imageId).toSorted()[0] ?? '',
        nodes: [...new Set(same.map(nameOf))].toSorted(),
        tasks: same.length,
      }))
      .toSorted((a, b) => b.tasks - a.tasks || (a.imageId < b.imageId ? -1 : 1)),
  }));
}

export class MixedImages {
  readonly #context: Context;
  readonly #timeoutMs: number;
  /** By node. A task's image never changes, so an old answer stays true while its tasks run. */
  #answers = new Map<string, readonly RunningImage[]>();

  constructor(context: Context, timeoutMs = TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs;
    this.#context = context;
  }

  /** @param serviceIds empty for all services */
  async find(serviceIds: readonly string[]): Promise<MixedImage[]> {
    const { store, links } = this.#context;
    const byTag = store.view((view) =>
      (serviceIds.length === 0
        ? [...view.services.all()]
        : serviceIds.flatMap((id) => view.services.get(id) ?? [])
      )
        .filter(({ spec }) => !isImmutable(containerOf(spec).image))
        .filter(({ id }) => view.tasks.countByService(id) > 1),
    );
    const wanted = new Set(byTag.map(({ id }) => id));
    if (wanted.size === 0) return [];
    const { answers } = await links.askAll(
      links.list('EngineImages').map(({ nodeId }) => nodeId),
      'EngineImages',
      async (client, options) => (await client.ListRunningImages({}, options)).images,
      { timeoutMs: this.#timeoutMs },
    );
    return store.view((view) => {
      const known = [...this.#answers, ...answers];
      this.#answers = new Map(known.filter(([nodeId]) => view.nodes.get(nodeId) !== undefined));
      const reports = [...this.#answers].flatMap(([nodeId, images]) =>
        images
          .filter(({ serviceId }) => wanted.has(serviceId))
          .map((each) => ({ ...each, nodeId })),
      );
      return [...Map.groupBy(reports, ({ serviceId }) => serviceId)]
        .filter(([, own]) => hasSeveral(own))
        .flatMap(([serviceId, own]) => mixedIn(view, serviceId, own));
    });
  }
}
