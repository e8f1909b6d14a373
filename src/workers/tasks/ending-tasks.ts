/** Asks the main thread which tasks this node is ending. Only it knows the tasks of all controller threads. */
import type { FromTasks } from '../../shared/lanes/tasks.ts';

/** Of these tasks, those that are to stop, have ended, or are no longer assigned to this node. */
export type EndingAmong = (taskIds: readonly string[]) => Promise<readonly string[]>;

export class EndingTasks {
  readonly #send: (message: FromTasks) => void;
  readonly #asked = new Map<number, (ids: readonly string[]) => void>();
  #nextRequest = 1;

  constructor(send: (message: FromTasks) => void) {
    this.#send = send;
  }

  readonly among: EndingAmong = (ids) =>
    new Promise((resolve) => {
      const request = this.#nextRequest++;
      this.#asked.set(request, resolve);
      this.#send({ t: 'whichEnd', request, ids });
    });

  answered(request: number, ids: readonly string[]): void {
    this.#asked.get(request)?.(ids);
    this.#asked.delete(request);
  }
}
