/** The leader's part in removing unused images: it tells each node which of its pulled images no service needs. */
import { imageUnusedMs } from '../../../../shared/model/images/registries.ts';
import { engineTagOf, parseStoredImage } from '../../../../shared/model/images/stored-images.ts';
import { durationOf } from '../../../../shared/model/time.ts';
import type { ServiceClient } from '../../../../shared/rpc/service.ts';
import { pulledName } from '../../../../shared/spec/image-names.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { PulledImage } from '../../../../shared/wire/gen/registries.ts';
import type { TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { JobTerm } from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';

/** Removing an image with many files takes its engine a while. */
const TIMEOUT_MS = 5 * 60_000;

type Needs = (image: PulledImage) => boolean;

function needsOf(specs: readonly (TaskSpec | undefined)[]): Needs {
  const images = new Set(
    specs.flatMap((spec) => (spec?.runtime?.case === 'container' ? spec.runtime.value.image : [])),
  );
  const tags = [...images].flatMap((image) => parseStoredImage(image) ?? []).map(engineTagOf);
  const wanted = new Set([...images, ...tags].map(pulledName));
  // A spec may name an image by the beginning of its ID.
  const ids = [...images].flatMap((image) => /^(?:sha256:)?([\da-f]+)$/.exec(image)?.[1] ?? []);
  return ({ id, names }) =>
    names.some((name) => wanted.has(pulledName(name))) ||
    ids.some((start) => id.startsWith(`sha256:${start}`));
}

/** By the table's edition. Any node may get a service's next task, or the task of its rollback. */
const ofServices = new WeakMap<object, Needs>();

function unneeded(
  view: View,
  nodeId: string,
  images: readonly PulledImage[],
  coming: readonly Task[],
): string[] {
  const byService = ofServices.getOrInsertComputed(view.services.edition, () =>
    needsOf(
      [...view.services.all()].flatMap(({ spec, previousSpec }) => [spec.task, previousSpec?.task]),
    ),
  );
  const live = view.tasks.byNode(nodeId).filter(({ state }) => state <= TaskState.RUNNING);
  const byTask = needsOf([...live.map((row) => row.shared()), ...coming].map(({ spec }) => spec));
  return images.filter((image) => !byService(image) && !byTask(image)).map(({ id }) => id);
}

export async function collectImages(
  { store, signal }: JobTerm,
  nodeId: string,
  client: () => ServiceClient<'EngineImages'>,
  coming: () => readonly Task[] = () => [],
): Promise<void> {
  const options = { timeoutMs: TIMEOUT_MS, signal: AbortSignal.any([signal]) };
  const { images } = await client().ListPulledImages({}, options);
  if (images.length === 0) return;
  const request = store.view((view) => {
    const [cluster] = view.clusters.all();
    const unusedMs = cluster && imageUnusedMs(cluster.spec);
    if (unusedMs === undefined) return {};
    return { unneededIds: unneeded(view, nodeId, images, coming()), unused: durationOf(unusedMs) };
  });
  await client().CollectImages(request, options);
}
