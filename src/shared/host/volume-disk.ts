/** Finds out without the daemon or Docker whether the disk of a container's volume takes writes (LEASE19). */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDiskFailure } from '../kit/why.ts';

/** Linux's flag for a file without a name, which the container cannot see. */
const O_TMPFILE = 0o20_000_000 | constants.O_DIRECTORY;
const TIMING = { answerMs: 500, stallMs: 30_000 };

async function writeBlock(directory: string): Promise<void> {
  await using file = await open(directory, O_TMPFILE | constants.O_WRONLY | constants.O_DSYNC, 0);
  await file.write(Buffer.alloc(4096));
}

export class VolumeDisks {
  readonly #write: typeof writeBlock;
  readonly #timing: typeof TIMING;
  readonly #pending = new Map<string, { sinceMs: number; works: Promise<boolean> }>();
  /** One write at a time, so that a stalled disk blocks one thread of the pool. */
  #queue = Promise.resolve(true);

  constructor(write = writeBlock, timing = TIMING) {
    this.#write = write;
    this.#timing = timing;
  }

  /** A slow disk works until its write has stalled. So does one that is full, or has no such files. */
  works(directory: string): Promise<boolean> {
    const { answerMs, stallMs } = this.#timing;
    const { sinceMs, works } = this.#pending.getOrInsertComputed(directory, () => {
      this.#queue = this.#queue
        .then(() => this.#write(directory))
        .then(
          () => true,
          (error: unknown) => !isDiskFailure(error),
        )
        .finally(() => this.#pending.delete(directory));
      return { sinceMs: performance.now(), works: this.#queue };
    });
    return Promise.race([works, sleep(answerMs).then(() => performance.now() - sinceMs < stallMs)]);
  }
}
