/** Reads an upload in a thread of its own: a few lines of YAML can expand to seconds of work. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { DeployInput } from '../../../shared/console/protocol.ts';
import { ApiError } from '../docker/errors.ts';
import type { ReadUpload } from './read-upload.ts';

const LIMITS = { threads: 2, ms: 60_000, heapMib: 256 } as const;

// The compiler rewrites import specifiers but no URLs.
const ENTRY = new URL(
  `upload-entry.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`,
  import.meta.url,
);

let running = 0;

export async function readInThread(upload: DeployInput, signal: AbortSignal): Promise<ReadUpload> {
  if (running >= LIMITS.threads) {
    throw new ApiError(
      429,
      `this manager reads its limit of ${LIMITS.threads} uploads at once; try again`,
    );
  }
  const resourceLimits = { maxOldGenerationSizeMb: LIMITS.heapMib };
  const worker = new Worker(ENTRY, { workerData: { upload }, env: {}, resourceLimits });
  running += 1;
  const late = AbortSignal.timeout(LIMITS.ms);
  try {
    const [result] = await once(worker, 'message', { signal: AbortSignal.any([signal, late]) });
    return result;
  } catch (error) {
    const isTooLarge = Reflect.get(Object(error), 'code') === 'ERR_WORKER_OUT_OF_MEMORY';
    if (!isTooLarge && !late.aborted) throw error;
    const limit = isTooLarge ? `${LIMITS.heapMib} MiB of memory` : `${LIMITS.ms / 1000} s`;
    const text = `reading the files exceeds the limit of ${limit}; use "skein stack deploy"`;
    return { errors: [text], warnings: [] };
  } finally {
    // The result is settled, so a failure during termination changes nothing.
    await worker.on('error', () => undefined).terminate();
    running -= 1;
  }
}
