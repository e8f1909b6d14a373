/** The main thread's end of the calls that a controller thread makes on the engine's volumes. */
import type { NodeStorage, VolumeRequest } from '../../../../shared/lanes/volumes.ts';
import { TaskMountReports } from './task-mounts.ts';

/** Rejects with the thread's error, or when `signal` aborts. The thread finishes what it has begun. */
type Ask = (request: VolumeRequest, signal: AbortSignal) => Promise<NodeStorage>;

export class ThreadVolumes {
  /** Called whenever the last list may be out of date. */
  onChange: () => void = () => undefined;
  readonly mounts = new TaskMountReports();
  readonly ask: Ask;

  constructor(ask: Ask) {
    this.ask = ask;
  }
}
