/** The `EngineImages` service, which a node with a Docker Engine serves on its links. Its code loads on first use. */
import { durationMs } from '../../../shared/model/time.ts';
import { implement, type Implementation } from '../../rpc/service.ts';
import type { CollectorOptions } from './collector.ts';

export const engineImagesService = (options: CollectorOptions): Implementation =>
  implement('EngineImages', {
    ListRunningImages: async (_request, _caller, { signal }) => {
      const { runningImages } = await import('./running.ts');
      return { images: await runningImages({ socketPath: options.socketPath, signal }) };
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
