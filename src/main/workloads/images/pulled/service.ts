/** The services for images that a node with a Docker Engine serves on its links. Their code loads on first use. */
import { durationMs } from '../../../../shared/model/time.ts';
import type { PullImageRequest } from '../../../../shared/wire/gen/registries.ts';
import { implement, type Implementation } from '../../../cluster/rpc/service.ts';
import type { CollectorOptions } from './collector.ts';

export const engineImagesService = (options: CollectorOptions): Implementation =>
  implement('EngineImages', {
    ListRunningImages: async ({ tags }, _caller, { signal }) => {
      const { reloadedTasks, runningImages } = await import('./running.ts');
      return Object.keys(tags).length > 0
        ? { images: [], reloadedTaskIds: await reloadedTasks(options, tags, signal) }
        : {
            images: await runningImages({ socketPath: options.socketPath, signal }),
            reloadedTaskIds: [],
          };
    },
    ListPulledImages: async (_request, _caller, { signal }) => {
      const { pulledImages } = await import('./collector.ts');
      return { images: await pulledImages(options, signal) };
    },
    CollectImages: async ({ unneededIds, unused }, _caller, { signal }) => {
      const { collect } = await import('./collector.ts');
      const order = { unneededIds, unusedMs: durationMs(unused, Infinity), nowMs: Date.now() };
      return { removedIds: await collect(options, order, signal) };
    },
  });

export const imagePullsService = (
  pull: (request: PullImageRequest, signal: AbortSignal) => Promise<string>,
): Implementation =>
  implement('ImagePulls', {
    PullImage: async (request, _caller, { signal }) => ({ error: await pull(request, signal) }),
  });
