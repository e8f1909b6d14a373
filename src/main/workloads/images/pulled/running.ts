/** The images of the tasks that run on an engine. */
import { createHash } from 'node:crypto';
import type { RunningImage } from '../../../../shared/wire/gen/registries.ts';
import { type Engine, inspectImage, listContainers } from './engine.ts';
import { TASK_ID_LABEL } from '../../../../shared/model/names.ts';

const SERVICE_ID = 'com.docker.swarm.service.id';

export async function runningImages(engine: Engine): Promise<RunningImage[]> {
  const containers = await listContainers(engine, 'running');
  const tasks = containers.filter(({ Labels }) => Labels[TASK_ID_LABEL] !== undefined);
  const images: RunningImage[] = [];
  for (const [imageId, users] of Map.groupBy(tasks, ({ ImageID }) => ImageID)) {
    const image = await inspectImage(engine, imageId);
    if (image === undefined) continue;
    const { RootFS, Config, Os, Architecture } = image;
    const content = createHash('sha256')
      .update(JSON.stringify([RootFS, Config]))
      .digest('hex');
    for (const [serviceId, own] of Map.groupBy(users, ({ Labels }) => Labels[SERVICE_ID] ?? '')) {
      const taskIds = own.map(({ Labels }) => Labels[TASK_ID_LABEL] ?? '');
      images.push({ serviceId, imageId, content, platform: `${Os}/${Architecture}`, taskIds });
    }
  }
  return images;
}
