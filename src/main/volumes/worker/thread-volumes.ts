/** The main thread's end of the calls that a controller thread makes on the engine's volumes. */
import type {
  FromVolumes,
  NodeVolume,
  ToVolumes,
  VolumeRequest,
} from '../../../shared/lanes/volumes.ts';
import { TaskMountReports } from './task-mounts.ts';

export class ThreadVolumes {
  /** Called whenever the last list may be out of date. */
  onChange: () => void = () => undefined;
  readonly mounts = new TaskMountReports();
  readonly #send: (message: ToVolumes) => void;
  readonly #pending = new Map<number, PromiseWithResolvers<readonly NodeVolume[]>>();
  #nextRequest = 1;

  constructor(send: (message: ToVolumes) => void) {
    this.#send = send;
  }

  /** Rejects with the thread's error, or when `signal` aborts. The thread finishes what it has begun. */
  async ask(asks: VolumeRequest, signal: AbortSignal): Promise<readonly NodeVolume[]> {
    signal.throwIfAborted();
    const request = this.#nextRequest++;
    const answer = Promise.withResolvers<readonly NodeVolume[]>();
    const abort = (): void => answer.reject(signal.reason);
    this.#pending.set(request, answer);
    signal.addEventListener('abort', abort);
    try {
      this.#send({ t: 'volumes', request, asks });
      return await answer.promise;
    } finally {
      signal.removeEventListener('abort', abort);
      this.#pending.delete(request);
    }
  }

  onMessage(message: FromVolumes): void {
    if (message.t === 'volumesChanged') return this.onChange();
    const answer = this.#pending.get(message.request);
    if (message.error === '') answer?.resolve(message.volumes);
    else answer?.reject(new Error(message.error));
  }

  /** The next thread knows nothing of earlier requests, and watches the engine only once it is asked. */
  onThreadStart(): void {
    for (const answer of this.#pending.values()) {
      answer.reject(new Error('the controller thread was restarted'));
    }
    this.onChange();
  }
}
