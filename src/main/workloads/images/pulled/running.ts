/** The images of the tasks that run on an engine. */
import { createHash } from 'node:crypto';
import type { PulledImage, RunningImage } from '../../../../shared/wire/gen/registries.ts';
import { type CollectorOptions, pulledImages } from './collector.ts';
import { type Engine, type EngineImage, inspectImage, listContainers } from './engine.ts';
import { TASK_ID_LABEL } from '../../../../shared/model/names.ts';

const SERVICE_ID = 'com.docker.swarm.service.id';

const contentOf = ({ RootFS, Config }: EngineImage): string =>
  createHash('sha256')
    .update(JSON.stringify([RootFS, Config]))
    .digest('hex');

export async function runningImages(engine: Engine): Promise<RunningImage[]> {
  const containers = await listContainers(engine, 'running');
  const tasks = containers.filter(({ Labels }) => Labels[TASK_ID_LABEL] !== undefined);
  const images: RunningImage[] = [];
  for (const [imageId, users] of Map.groupBy(tasks, ({ ImageID }) => ImageID)) {
    const image = await inspectImage(engine, imageId);
    if (image === undefined) continue;
    const { Os, Architecture } = image;
    const content = contentOf(image);
    for (const [serviceId, own] of Map.groupBy(users, ({ Labels }) => Labels[SERVICE_ID] ?? '')) {
      const taskIds = own.map(({ Labels }) => Labels[TASK_ID_LABEL] ?? '');
      images.push({ serviceId, imageId, content, platform: `${Os}/${Architecture}`, taskIds });
    }
  }
  return images;
}

/**
 * The running tasks whose tag names an image that was loaded or built on this node since. A tag that another task's
 * pull has moved does not count, because nobody has asked for that image (REG12).
 *
 * @param tags by task ID
 */
export async function reloadedTasks(
  options: CollectorOptions,
  tags: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<string[]> {
  const engine = { socketPath: options.socketPath, signal };
  const images = new Map<string, Promise<EngineImage | undefined>>();
  const imageOf = (name: string) =>
    images.getOrInsertComputed(name, () => inspectImage(engine, name));
  let pulled: readonly PulledImage[] | undefined;
  const reloaded: string[] = [];
  for (const { ImageID, Labels } of await listContainers(engine, 'running')) {
    const taskId = Labels[TASK_ID_LABEL] ?? '';
    const tag = tags[taskId];
    const tagged = tag === undefined ? undefined : await imageOf(tag);
    if (tagged === undefined || tagged.Id === ImageID) continue;
    // containerd's image store may have dropped the image that lost its tag.
    const running = await imageOf(ImageID);
    if (running !== undefined && contentOf(running) === contentOf(tagged)) continue;
    pulled ??= await pulledImages(options, signal);
    if (!pulled.some(({ id }) => id === tagged.Id)) reloaded.push(taskId);
  }
  return reloaded;
}
