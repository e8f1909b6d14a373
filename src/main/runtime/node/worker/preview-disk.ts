/**
 * Stops a node's previews while its disk is full (PRV28). That frees nothing, and a preview may already have taken the
 * manager's reserve. So the node has a second one, which it deletes only after its previews have stopped (PRV29).
 */
import { isPreviewTask } from '../../../../shared/model/tasks/preview-tasks.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Reserve } from '../../../cluster/raft/log/reserve.ts';
import type { Log } from '../../../log.ts';
import type { WorkerComponent } from './context.ts';

type Options = {
  readonly reserve: Pick<Reserve, 'start' | 'stop' | 'makeRoom'>;
  readonly taskOf: (id: string) => Uint8Array | undefined;
  /** Resolves when the previews have stopped. */
  readonly setDiskFull: (isFull: boolean) => Promise<void> | undefined;
  readonly log: Log;
};

export class PreviewDisk implements WorkerComponent {
  readonly name = 'disk of previews';
  readonly #options: Options;
  #isReserving = false;
  #wasFull = false;

  constructor(options: Options) {
    this.#options = options;
  }

  onRunning(taskId: string): void {
    const bytes = this.#isReserving ? undefined : this.#options.taskOf(taskId);
    if (bytes === undefined || !isPreviewTask(Task.decode(bytes))) return;
    this.#isReserving = true;
    this.#options.reserve.start();
  }

  /** Call after each reading of the disks, which also tells a restarted thread. Never rejects. */
  async onRead(isFull: boolean): Promise<void> {
    const { reserve, setDiskFull, log } = this.#options;
    if (!isFull && !this.#wasFull) return;
    this.#wasFull = isFull;
    try {
      await setDiskFull(isFull);
      if (!isFull) return;
      await this.stop();
      await reserve.makeRoom();
    } catch (error) {
      log.warn({ error }, 'cannot stop the previews of a node whose disk is full');
    }
  }

  stop(): Promise<void> {
    this.#isReserving = false;
    return this.#options.reserve.stop();
  }
}
