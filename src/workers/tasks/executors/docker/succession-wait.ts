/** Keeps a task without a route starting until it listens like the task that it replaces (SVC92). */
import { setTimeout as sleep } from 'node:timers/promises';
import { containerAddress } from '../../../../shared/host/docker/reach.ts';
import { namespaceOf, reachablePorts, readListeners } from '../../../../shared/host/listening.ts';
import { answersRequests } from '../../../../shared/host/answers-requests.ts';
import { FatalError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { START_TIMEOUT_LABEL, startTimeoutMsOf } from '../../../../shared/model/readiness.ts';
import type { Succession } from '../../../../shared/model/services/succession.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { durationOf, durationText } from '../../../../shared/model/time.ts';
import type { Inspected } from './named-container.ts';
import type { RunClock } from './run-clock.ts';

const POLL_MS = 200;
/** A task that listens within this time never shows that it waits. */
const REPORT_MS = 3000;
/** For other ports to count as moved ones, and for a server to show that it does not crash right after it listens. */
const SETTLE_MS = 3000;
/** A port that is still closed after this long has been dropped, unless the service sets a start timeout. */
const DROPPED_MS = 60_000;

export class SuccessionWait {
  readonly #succession: Succession;
  readonly #clock: Pick<RunClock, 'now'>;
  readonly #sinceMs: number;
  readonly #timeoutMs: number;
  readonly #droppedMs: number;
  #settledAtMs: number | undefined;
  #hasAnswered = false;
  #hasReported = false;

  /** @param labels of the service */
  constructor(
    succession: Succession,
    labels: Readonly<Record<string, string>>,
    clock: Pick<RunClock, 'now'>,
  ) {
    this.#succession = succession;
    this.#clock = clock;
    this.#sinceMs = clock.now();
    this.#timeoutMs = startTimeoutMsOf(labels);
    this.#droppedMs = START_TIMEOUT_LABEL in labels ? this.#timeoutMs : DROPPED_MS;
  }

  /** Reads the ports once, and pauses unless the wait is over. */
  async poll(found: Inspected): Promise<boolean> {
    const namespace = await namespaceOf(found.Id, found.State.Pid);
    const listeners = namespace && (await readListeners(namespace)).found;
    if (await this.isOver(containerAddress(found).host, listeners && reachablePorts(listeners)))
      return true;
    await sleep(POLL_MS);
    return false;
  }

  /**
   * @param open undefined if the ports cannot be read, as when the container has just ended
   * @throws TemporaryError with a text for the task's status; FatalError after the start timeout
   */
  async isOver(host: string, open: readonly number[] | undefined): Promise<boolean> {
    const { ports, httpPorts } = this.#succession;
    const isHttp = httpPorts.length > 0;
    const closed = ports.find((port) => open?.includes(port) !== true);
    if (closed === undefined && !isHttp) return true;
    // Some servers listen before they load the application.
    if (closed === undefined)
      this.#hasAnswered ||= host === '' || (await answersRequests(host, ports));
    const hasMoved = open === undefined || open.length >= ports.length;
    if (closed === undefined ? this.#hasAnswered : hasMoved) {
      this.#settledAtMs ??= this.#clock.now() + SETTLE_MS;
      return this.#clock.now() >= this.#settledAtMs;
    }
    this.#settledAtMs = undefined;
    return this.#givesUp(closed ?? ports[0]!, open?.length === 0);
  }

  #givesUp(port: number, listensOnNothing: boolean): boolean {
    const waitedMs = this.#clock.now() - this.#sinceMs;
    const mustWait = listensOnNothing && this.#succession.isRequired;
    if (!mustWait && waitedMs >= this.#droppedMs) return true;
    if (waitedMs >= this.#timeoutMs) {
      throw new FatalError(
        `${CAUSE_WORDS.startTimeout}port ${port} accepted no connection within ` +
          `${durationText(durationOf(this.#timeoutMs))}, and the previous task has clients; ` +
          'listen on 0.0.0.0, or set x-skein.start_timeout to 0s if the service is no longer a server',
      );
    }
    if (this.#hasReported || waitedMs < REPORT_MS) return false;
    this.#hasReported = true;
    throw new TemporaryError(
      `${CAUSE_WORDS.port}${port} to accept connections, as in the previous task`,
    );
  }
}
