/** Keeps a task starting until the ports of its routes accept connections (DOC95). */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { containerAddress } from '../../../../shared/host/docker/reach.ts';
import { listenersOf } from '../../../../shared/host/listening.ts';
import { FatalError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { type Target, targetsOf } from '../../../../shared/lanes/edge.ts';
import { awaitedPorts, startTimeoutMsOf } from '../../../../shared/model/readiness.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { durationOf, durationText } from '../../../../shared/model/time.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Inspected } from './named-container.ts';
import type { RunClock } from './run-clock.ts';

const POLL_MS = 100;
const CONNECT_MS = 1000;
/** A task that starts within this time never shows that it waits. Afterwards, its status changes at most this often. */
const REPORT_MS = 3000;
/** The engine's own proxy accepts every connection to a mapped port, and closes it if the container refuses. */
const PROXY_CLOSE_MS = 300;
const LISTENERS_SHOWN = 5;

const accepts = ({ host, port }: Target, isMapped: boolean): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_MS });
    const finish = (isOpen: boolean): void => {
      socket.destroy();
      resolve(isOpen);
    };
    socket.on('connect', () => (isMapped ? socket.setTimeout(PROXY_CLOSE_MS) : finish(true)));
    socket.on('timeout', () => finish(!socket.connecting)).on('data', () => finish(true));
    socket.on('error', () => finish(false)).on('end', () => finish(false));
  });

/** What the container listens on instead of `port`, and the fix. */
export function listenersText(port: number, listeners: readonly string[] | undefined): string {
  if (listeners === undefined) return '';
  if (listeners.length === 0) return '; the container listens on no port';
  const onPort = listeners.filter((each) => each.endsWith(`:${port}`));
  const shown = `; the container listens on ${(onPort.length > 0 ? onPort : listeners).slice(0, LISTENERS_SHOWN).join(', ')}`;
  if (onPort.length === 0) return `${shown}, so check the route's port`;
  return onPort.includes(`0.0.0.0:${port}`)
    ? `${shown}, so check the host's firewall`
    : `${shown} only, and must listen on 0.0.0.0`;
}

export class Readiness {
  readonly #task: Task;
  readonly #clock: RunClock;
  readonly #sinceMs: number;
  #reportAtMs = performance.now() + REPORT_MS;
  #reported = '';

  constructor(task: Task, clock: RunClock) {
    this.#task = task;
    this.#clock = clock;
    this.#sinceMs = clock.now();
  }

  /**
   * Tries the ports once, and pauses if one is closed.
   *
   * @throws TemporaryError with a new text for the task's status; FatalError after the start timeout
   */
  async poll(found: Inspected): Promise<boolean> {
    const port = await this.#closedPort(found);
    if (port === undefined) return true;
    const timeoutMs = startTimeoutMsOf(this.#task.serviceAnnotations.labels);
    const isLate = this.#clock.now() >= this.#sinceMs + timeoutMs;
    if (isLate || performance.now() >= this.#reportAtMs) {
      this.#reportAtMs = performance.now() + REPORT_MS;
      const isOwn = found.HostConfig.NetworkMode !== 'host';
      const detail = listenersText(
        port,
        isOwn ? await listenersOf(found.Id, found.State.Pid) : undefined,
      );
      if (isLate) {
        throw new FatalError(
          `${CAUSE_WORDS.startTimeout}port ${port} accepted no connection within ` +
            `${durationText(durationOf(timeoutMs))} (x-skein.start_timeout)${detail}`,
        );
      }
      const text = `${CAUSE_WORDS.port}${port} to accept connections${detail}`;
      if (text !== this.#reported) throw new TemporaryError((this.#reported = text));
    }
    await sleep(POLL_MS);
    return false;
  }

  /** Connects where the proxy would. */
  async #closedPort(found: Inspected): Promise<number | undefined> {
    const { id: taskId, serviceId, serviceAnnotations } = this.#task;
    const address = containerAddress(found);
    for (const each of targetsOf(
      { taskId, serviceId },
      address,
      awaitedPorts(serviceAnnotations.labels),
    )) {
      if (!(await accepts(each, each.host !== address.host))) return each.target;
    }
    return undefined;
  }
}
