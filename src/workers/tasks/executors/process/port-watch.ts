/** Reports a process that does not listen on its assigned ports (SPEC.md, rule PRC10). */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { isListening, type TaskPort } from './ports.ts';

/** How long a process may take to start listening. */
const TIMEOUT_MS = 10_000;
const PERIOD_MS = 2000;

export class PortWatch {
  readonly #ports: () => readonly TaskPort[];
  #isOver = false;
  #reported = false;
  #waits: number;

  constructor(ports: () => readonly TaskPort[], waitLimitMs = TIMEOUT_MS) {
    this.#ports = ports;
    this.#waits = waitLimitMs;
  }

  /**
   * Never resolves.
   *
   * @throws TemporaryError if nothing listens, and again, with an empty message, once something does
   */
  async news(ended: Promise<unknown>, cancellation: Cancellation): Promise<never> {
    this.#isOver ||= this.#ports().every(({ isTcp }) => !isTcp);
    const over = new AbortController();
    const stop = (): void => over.abort();
    ended.then(stop, stop);
    const signal = AbortSignal.any([over.signal, cancellation.signal]);
    while (!this.#isOver) {
      await sleep(this.#waits, undefined, { signal, ref: false }).catch(() => undefined);
      if (signal.aborted) break;
      const silent = this.#ports().find(({ port, isTcp }) => isTcp && !isListening(port));
      this.#isOver = silent === undefined;
      this.#waits = PERIOD_MS;
      if (this.#reported !== this.#isOver) continue;
      this.#reported = !this.#isOver;
      const where = `${silent?.host}:${silent?.port}`;
      const text = `the task is not listening on ${where}, the port given in $PORT or $SKEIN_PORT_${silent?.target}`;
      throw new TemporaryError(silent === undefined ? '' : text);
    }
    return new Promise<never>(() => undefined);
  }
}
