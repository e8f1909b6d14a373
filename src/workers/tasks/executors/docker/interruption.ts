/** Decides whether a container ended by itself, or with its host or its Docker Engine (DOC80, DOC174), or was stopped (MNG11, DOC157). */
import { constants } from 'node:os';
import type Docker from 'dockerode';
import { callOptional } from '../../../../shared/host/docker/calls.ts';
import { FatalError, InterruptedError } from '../../../../shared/host/tasks/errors.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { taskName } from '../../../../shared/model/names.ts';
import { OOM_KILLS } from '../../../../shared/model/nodes/oom-kills.ts';
import { isTriedOnce } from '../../../../shared/model/services/default-restart.ts';
import { whyRunsOnce } from '../../../../shared/model/services/run-once.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition } from '../../../../shared/wire/gen/types.ts';
import type { EngineEvents } from './events.ts';
import type { KeptFiles } from './kept-files.ts';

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

const { SIGINT, SIGQUIT, SIGTERM } = constants.signals;

const STOPPED = 'the container was stopped from outside, for example with "docker stop"';
const UNSEEN =
  'the container exited with code 0 while its node was not running, and may have been stopped';

/** Exit code 0 ends such a task for ever, although it may be a server's. */
const mayFinish = ({ jobIteration, spec, serviceAnnotations }: Task): boolean =>
  jobIteration === undefined &&
  spec.restart?.condition === RestartPolicyRestartCondition.ON_FAILURE &&
  hasComposeDefaults(serviceAnnotations);

type Parts = {
  readonly docker: Docker;
  readonly ping: () => Promise<unknown>;
  readonly events: EngineEvents;
  readonly keptFiles?: KeptFiles | undefined;
  readonly rebootedTaskIds: ReadonlySet<string> | undefined;
};

export class Interruption {
  readonly #parts: Parts;
  readonly #taskId: string;
  readonly #name: string;
  readonly #runsOnce: boolean;
  readonly #mayFinish: boolean;
  /** An error would be final too, so it also matters whether the container was stopped (MNG200). */
  readonly #isTriedOnce: boolean;
  /** The container is from before a reboot, and has not run since. */
  #wasRebooted: boolean;
  /** The number of broken event streams when the container was last known to be intact. */
  #breaks: number | undefined;

  constructor(parts: Parts, task: Task) {
    this.#parts = parts;
    this.#taskId = task.id;
    this.#name = taskName(task);
    this.#runsOnce = whyRunsOnce(task) !== undefined;
    this.#mayFinish = mayFinish(task);
    this.#isTriedOnce = isTriedOnce(task.serviceAnnotations);
    this.#wasRebooted = parts.rebootedTaskIds?.has(task.id) ?? false;
  }

  /** Call when the container has been started. Earlier restarts no longer explain its end. */
  reset(): void {
    this.#wasRebooted = false;
    this.#breaks = this.#parts.events.breaks;
  }

  /** Takes each inspection of a started container. @throws InterruptedError, FatalError */
  async check({ Id, State, Config }: Docker.ContainerInspectInfo): Promise<void> {
    const { Running, OOMKilled, ExitCode, StartedAt } = State;
    if (Running) return this.reset();
    // The engine also sets the flag for a kill that the container survives.
    if (OOMKilled && ExitCode === OOM_KILLS.exitCode) return;
    // Many programs exit with 0 when they are stopped, and a host that shuts down stops Skein before them.
    if (this.#wasRebooted) throw new InterruptedError('hostRestart', ExitCode);
    if (ExitCode !== 0 && this.#parts.keptFiles?.wasKilled(this.#taskId) === true)
      throw new InterruptedError('databaseChanged', ExitCode);
    const wasStopped = this.#parts.events.signalOf(this.#name) === stopSignalOf(Config);
    if (this.#runsOnce && ExitCode === 0 && StartedAt !== NEVER && !wasStopped) return;
    // While Docker 20.10 stops, it still responds on the connections that it has.
    if (this.#runsOnce && wasStopped) await this.#parts.ping();
    if (await this.#hasEngineRestarted(StartedAt))
      throw new InterruptedError('engineRestart', ExitCode);
    if (!this.#mayFinish || (ExitCode !== 0 && !this.#isTriedOnce)) return;
    const stopping = [stopSignalOf(Config), SIGINT, SIGQUIT, SIGTERM];
    const { isKnown, signals } = await this.#parts.events.endOf(Id, StartedAt);
    if (wasStopped || signals.some((signal) => stopping.includes(signal)))
      throw new FatalError(STOPPED);
    if (ExitCode === 0 && !isKnown && this.#breaks === undefined) throw new FatalError(UNSEEN);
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
