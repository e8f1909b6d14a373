/** Decides whether a container ended by itself, or with its host or its Docker Engine (DOC80). */
import { constants } from 'node:os';
import type Docker from 'dockerode';
import { callOptional } from '../../../../shared/host/docker/calls.ts';
import { FatalError, InterruptedError } from '../../../../shared/host/tasks/errors.ts';
import { taskName } from '../../../../shared/model/names.ts';
import { whyRunsOnce } from '../../../../shared/model/run-once.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { EngineEvents } from './events.ts';

/** The engine's zero timestamp. */
export const NEVER = '0001-01-01T00:00:00Z';

/** The engine accepts `SIGQUIT`, `quit` and `3`. */
function stopSignalOf(config: object): number {
  const isSet = 'StopSignal' in config && config.StopSignal !== '';
  const text = isSet ? String(config.StopSignal).toUpperCase() : 'TERM';
  const known = Object.entries(constants.signals).find(
    ([name]) => name === text || name === `SIG${text}`,
  );
  return known?.[1] ?? Number(text);
}

type Parts = {
  readonly docker: Docker;
  readonly ping: () => Promise<unknown>;
  readonly events: EngineEvents;
  readonly rebootedTaskIds: ReadonlySet<string> | undefined;
};

export class Interruption {
  readonly #parts: Parts;
  readonly #name: string;
  readonly #runsOnce: boolean;
  /** The container is from before a reboot, and has not run since. */
  #wasRebooted: boolean;
  /** The number of broken event streams when the container was last known to be intact. */
  #breaks: number | undefined;

  constructor(parts: Parts, task: Task) {
    this.#parts = parts;
    this.#name = taskName(task);
    this.#runsOnce = whyRunsOnce(task) !== undefined;
    this.#wasRebooted = parts.rebootedTaskIds?.has(task.id) ?? false;
  }

  /** Call when the container has been started. Earlier restarts no longer explain its end. */
  reset(): void {
    this.#wasRebooted = false;
    this.#breaks = this.#parts.events.breaks;
  }

  /** Takes each inspection of a started container. @throws InterruptedError */
  async check({ State, Config }: Docker.ContainerInspectInfo): Promise<void> {
    const { Running, OOMKilled, ExitCode, StartedAt } = State;
    if (Running) return this.reset();
    if (OOMKilled) return;
    // Many programs exit with 0 when they are stopped, and a host that shuts down stops Skein before them.
    if (this.#wasRebooted) throw new InterruptedError('hostRestart', ExitCode);
    const wasStopped = this.#parts.events.signalOf(this.#name) === stopSignalOf(Config);
    if (this.#runsOnce && ExitCode === 0 && StartedAt !== NEVER && !wasStopped) return;
    // While Docker 20.10 stops, it still responds on the connections that it has.
    if (this.#runsOnce && wasStopped) await this.#parts.ping();
    if (await this.#hasEngineRestarted(StartedAt))
      throw new InterruptedError('engineRestart', ExitCode);
  }

  /** A power cut can lose or damage a container whose files were not synced yet. */
  explain(error: unknown): unknown {
    return this.#wasRebooted && error instanceof FatalError
      ? new InterruptedError('hostRestart')
      : error;
  }

  async #hasEngineRestarted(startedAt: string): Promise<boolean> {
    const { docker, events } = this.#parts;
    if (this.#breaks !== undefined) return this.#breaks !== events.breaks;
    // It ended while no worker was watching. An engine creates its default network at each start.
    const network = await callOptional(async () => docker.getNetwork('bridge').inspect());
    return network !== undefined && Date.parse(network.Created) > Date.parse(startedAt);
  }
}
