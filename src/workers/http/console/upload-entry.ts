/** A thread that reads one upload and exits. */
import { serialize } from 'node:v8';
import { parentPort, workerData } from 'node:worker_threads';
import { readUpload, refused } from './read-upload.ts';

/** The HTTP thread plans the deploy, in a time that grows with this size. */
const EXPANDED_BYTES_MAX = 2 << 20;

const result = readUpload(workerData.upload);
parentPort?.postMessage(
  serialize(result).length > EXPANDED_BYTES_MAX
    ? refused(
        `the stack expands to more than the limit of ${EXPANDED_BYTES_MAX >> 20} MiB; use "skein stack deploy"`,
      )
    : result,
);
