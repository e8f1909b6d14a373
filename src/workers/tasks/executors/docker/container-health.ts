/**
 * A container's health, whatever its pauses (DOC105) and however slow its start (DOC120).
 *
 * A pause makes Docker call the container unhealthy until its next successful check, ends the start period, and
 * restarts the interval, so frequent pauses stop the checks altogether. While Docker says `unhealthy`, this class
 * therefore continues the checks from where Docker left them. While Docker says `starting`, it adds early checks.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { stripVTControlCharacters } from 'node:util';
import type Docker from 'dockerode';
import { EngineError } from '../../../../shared/host/docker/calls.ts';
import { failureOfCommand } from '../../../../shared/host/docker/exec.ts';
import { abortable } from '../../../../shared/kit/abortable.ts';
import { singleLine } from '../../../../shared/kit/message-lines.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { fitsTrial } from '../../../../shared/model/services/succession.ts';
import { checkOf, Health, type HealthPast, type HealthTimes, withDefaults } from '../health.ts';
import { acceptsClients, untilEarlySuccess } from './early-check.ts';
import type { Inspected } from './named-container.ts';
import type { DockerParts } from './parts.ts';
import type { RunClock } from './run-clock.ts';

/** Before a check is tried again that the engine could not start. */
const RETRY_MS = 1000;
/** Of a check's output in a task's error. */
const OUTPUT_CHARS_MAX = 300;

type Parts = Pick<DockerParts, 'docker' | 'events' | 'log'>;
type State = Inspected['State'];
type Report = NonNullable<State['Health']>;

const msOf = (nanoseconds = 0): number => nanoseconds / 1e6;

function timesOf(config: Docker.HealthConfig): HealthTimes {
  const times = withDefaults({
    intervalMs: msOf(config.Interval),
    timeoutMs: msOf(config.Timeout),
    startPeriodMs: msOf(config.StartPeriod),
    startIntervalMs: msOf(config.StartInterval),
    retries: config.Retries ?? 0,
  });
  // Engines before 25.0 have no start interval, and use the ordinary one.
  if (msOf(config.StartInterval) > 0) return times;
  return { ...times, startIntervalMs: Math.min(times.startIntervalMs, times.intervalMs) };
}

/**
 * What Docker's checks have found so far.
 *
 * @param seen Docker's status before it became `unhealthy`. Without it, an earlier process may have run checks of
 *   its own, whose results are lost, so only recent failures after the start period count.
 */
function pastOf(
  { Log, FailingStreak }: Report,
  seen: string | undefined,
  times: HealthTimes,
  { startedAtMs, pausedMs }: { readonly startedAtMs: number; readonly pausedMs: number },
): HealthPast {
  const nowMs = Date.now();
  const log = Log ?? [];
  const wasHealthy = seen === 'healthy' || log.some(({ ExitCode }) => ExitCode === 0);
  const periodEndMs = startedAtMs + pausedMs + times.startPeriodMs;
  const recentMs = nowMs - times.retries * (times.intervalMs + times.timeoutMs);
  const countSince = (sinceMs: number): number =>
    log.filter(({ Start }) => Date.parse(Start) >= sinceMs).length;
  let failures = FailingStreak;
  if (seen === undefined)
    failures = Math.min(failures, countSince(Math.max(periodEndMs, recentMs)));
  else if (!wasHealthy && countSince(periodEndMs) === 0) failures = 0;
  const last = log.at(-1);
  const ageMs = nowMs - startedAtMs - pausedMs;
  return { ageMs, wasHealthy, failures, idleMs: last ? nowMs - Date.parse(last.End) : ageMs };
}

/** Docker does not know that an early success has ended its streak of failures. */
function afterSuccess(past: HealthPast, { Log }: Report, passedAtMs: number): HealthPast {
  const log = Log ?? [];
  const later = log.filter(({ Start }) => Date.parse(Start) >= passedAtMs).length;
  const failures = later < log.length ? Math.min(past.failures, later) : past.failures;
  return { ...past, failures, wasHealthy: true };
}

export class ContainerHealth {
  readonly #parts: Parts;
  readonly #name: string;
  readonly #listens: typeof acceptsClients;
  /** Docker's last status other than `unhealthy`. */
  #seen: string | undefined;
  /** `passedAt` identifies Docker's last successful check. */
  #own: { health: Health; stopped: AbortController; passedAt: string | undefined } | undefined;
  /** Ends the early checks. */
  #early: AbortController | undefined;
  #passedEarlyAtMs = 0;
  #onChange: (() => void) | undefined;

  constructor(parts: Parts, containerName: string, listens = acceptsClients) {
    this.#listens = listens;
    this.#parts = parts;
    this.#name = containerName;
  }

  /** Whether the check has used up its retries, so that only the start timeout keeps the container `starting`. */
  get isFailing(): boolean {
    return this.#own?.health.isFailing === true;
  }

  /** What the last failed check printed, as one quoted line; undefined if no check is known to have failed. */
  lastOutput({ Health: report }: State): string | undefined {
    const last = report?.Log?.findLast(({ ExitCode }) => ExitCode !== 0);
    const ofDocker = last && (last.Output.trim() || `exit code ${last.ExitCode}`);
    const output = this.#own?.health.failure ?? ofDocker;
    if (output === undefined) return undefined;
    const line = Array.from(
      singleLine(stripVTControlCharacters(output)).replaceAll(/ +/g, ' ').trim(),
    );
    return `"${line.length > OUTPUT_CHARS_MAX ? '...' : ''}${line.slice(-OUTPUT_CHARS_MAX).join('')}"`;
  }

  /**
   * Takes each inspection, and returns its state with the true health status.
   *
   * @param startTimeoutMs the age up to which a container that was never healthy stays `starting`
   * @param isTrial whether its first success must come from Docker's own checks, if those are frequent enough
   */
  judge(found: Inspected, startTimeoutMs = 0, isTrial = false): State {
    const { State: state } = found;
    const { Health: report } = state;
    if (state.Running && report?.Status === 'starting') {
      if (this.#own !== undefined) this.#end();
      this.#own = undefined;
      this.#seen = this.#hasPassedEarly(state) ? 'healthy' : 'starting';
      if (
        this.#seen === 'starting' &&
        startTimeoutMs > 0 &&
        !(
          isTrial && fitsTrial(timesOf(found.Config.Healthcheck ?? {}).intervalMs, startTimeoutMs)
        ) &&
        this.#early === undefined
      ) {
        this.#early = new AbortController();
        void this.#checkEarly(found, startTimeoutMs, this.#early.signal);
      }
      return { ...state, Health: { ...report, Status: this.#seen } };
    }
    if (!state.Running || report?.Status !== 'unhealthy') {
      this.stop();
      this.#own = undefined;
      this.#seen = state.Running ? report?.Status : undefined;
      return state;
    }
    const passedAt = report.Log?.findLast(({ ExitCode }) => ExitCode === 0)?.Start;
    // The next pause can hide that Docker has called the container healthy in between.
    if (this.#own === undefined || (passedAt !== undefined && passedAt !== this.#own.passedAt)) {
      this.#end();
      const stopped = new AbortController();
      const health = this.#takeOver(found, report, startTimeoutMs, stopped.signal);
      if (health === undefined) return state;
      this.#own = { health, stopped, passedAt };
    }
    return { ...state, Health: { ...report, Status: this.#own.health.status } };
  }

  /** Resolves when `judge` may return another status for the same inspection. For one caller at a time. */
  changed(): Promise<void> {
    return new Promise((resolve) => (this.#onChange = resolve));
  }

  /** Ends the checks. A container that was found unhealthy stays so. */
  stop(): void {
    this.#end();
    if (this.#own?.health.status === 'unhealthy') return;
    this.#own = undefined;
    this.#seen = undefined;
  }

  #end(): void {
    this.#own?.health.stop();
    this.#own?.stopped.abort();
    this.#early?.abort();
    this.#early = undefined;
  }

  /** A container can be started again. */
  #hasPassedEarly({ StartedAt }: State): boolean {
    return this.#passedEarlyAtMs > Date.parse(StartedAt);
  }

  async #checkEarly(found: Inspected, startTimeoutMs: number, stopped: AbortSignal): Promise<void> {
    const checked = this.#checked(found, stopped);
    if (checked === undefined) return;
    const times = timesOf(checked.config);
    const hasStartInterval = msOf(checked.config.StartInterval) > 0;
    const check = {
      startTimeoutMs,
      ageMs: () => Date.now() - Date.parse(found.State.StartedAt),
      intervalMs: (ageMs: number) =>
        hasStartInterval && ageMs < times.startPeriodMs ? times.startIntervalMs : times.intervalMs,
      listens: () => this.#listens(found),
      passes: async () => (await probe(checked, times.timeoutMs)) === undefined,
    };
    try {
      await untilEarlySuccess(check, stopped);
      this.#passedEarlyAtMs = Date.now();
      this.#onChange?.();
    } catch (error) {
      if (stopped.aborted) return;
      const fields = { container: this.#name, error: whyOf(error) };
      this.#parts.log.warn(fields, "cannot check health early; waiting for Docker's check");
    }
  }

  #checked({ Id, Config }: Inspected, stopped: AbortSignal): Checked | undefined {
    const { Healthcheck: config } = Config;
    const shell: unknown = Reflect.get(Config, 'Shell');
    const command = checkOf(config?.Test, Array.isArray(shell) ? shell.map(String) : undefined);
    if (config === undefined || command === undefined) return undefined;
    const { docker, events } = this.#parts;
    const clock = events.clockOf(this.#name);
    return { container: docker.getContainer(Id), config, command, clock, stopped };
  }

  #takeOver(found: Inspected, report: Report, startTimeoutMs: number, stopped: AbortSignal) {
    const checked = this.#checked(found, stopped);
    if (checked === undefined) return undefined;
    const { config, clock } = checked;
    const { log } = this.#parts;
    const times = { ...timesOf(config), startTimeoutMs };
    const life = { startedAtMs: Date.parse(found.State.StartedAt), pausedMs: clock.pausedMs };
    const past = pastOf(report, this.#seen, times, life);
    const health = new Health(times, (timeoutMs) => probe(checked, timeoutMs), {
      clock,
      past: this.#hasPassedEarly(found.State)
        ? afterSuccess(past, report, this.#passedEarlyAtMs)
        : past,
    });
    void health.known.then(() => this.#onChange?.());
    void health.failing.then(() => this.#onChange?.());
    void health.lost.then(() => {
      // Docker's record of the container lacks the output of these checks.
      if (health.failure !== undefined)
        log.warn({ container: this.#name, error: health.failure }, 'health check failed');
      return this.#onChange?.();
    });
    return health;
  }
}

type Checked = {
  readonly container: Docker.Container;
  readonly config: Docker.HealthConfig;
  readonly command: readonly string[];
  readonly clock: RunClock;
  readonly stopped: AbortSignal;
};

/** Repeats a check until it has a result. A pause can trip the command's own timeouts, which is forgiven once. */
async function probe(checked: Checked, timeoutMs: number): Promise<string | undefined> {
  const { container, command, clock, stopped } = checked;
  for (let mayRepeat = true; ;) {
    const { pauses } = clock;
    const timeout = new AbortController();
    const signal = AbortSignal.any([stopped, timeout.signal]);
    using timers = new DisposableStack();
    const onStarted = (): void => {
      if (!timers.disposed) timers.defer(clock.after(timeoutMs, () => timeout.abort()));
    };
    try {
      const failure = await abortable(
        failureOfCommand(container, command, signal, onStarted),
        signal,
      );
      if (failure === undefined || clock.pauses === pauses || !mayRepeat) return failure;
      mayRepeat = false;
    } catch (error) {
      if (timeout.signal.aborted) return `no result within ${timeoutMs / 1000}s`;
      // With these two codes the container is paused, stopped or gone. Without a code the engine is unreachable.
      if (error instanceof EngineError && ![404, 409].includes(error.statusCode))
        return error.message;
      await sleep(RETRY_MS, undefined, { signal: stopped });
    }
  }
}
