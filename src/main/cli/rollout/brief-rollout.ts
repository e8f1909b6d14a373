/** A rollout in a few lines: the start of each changed service, when they all serve, and for a failure its log. */
import type { Failure } from '../../../shared/client/rollout/failures.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { Judgement } from '../../../shared/client/rollout/convergence.ts';
import {
  type LastLines,
  lastLines,
  shortenedLines,
} from '../../../shared/client/logs/last-lines.ts';
import type { RolloutEvent, RolloutTarget } from '../../../shared/client/rollout/rollout.ts';
import { slotName } from '../../../shared/client/task-order.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { labelledRoutes } from '../../../shared/model/routes/http-routes.ts';
import { taskCause } from '../../../shared/model/tasks/task-cause.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import type { BriefTerminal } from '../brief-terminal.ts';
import { lastLinesText } from '../present/diagnoses.ts';
import { namesText } from '../present/plan.ts';

const STARTS_MAX = 5;
const WAITS_SHOWN = 3;
const ERRORS_MAX = 3;

type Log = { readonly task: string; readonly output: LastLines; readonly isRunning: boolean };

/** A running task's log is mostly requests. That of a failed task is printed whole, because any line may be the cause. */
const logText = ({ task, output, isRunning }: Log): string =>
  lastLinesText(
    task,
    isRunning ? { ...output, lines: shortenedLines(output.lines) } : output,
    isRunning,
  );

/** Services that are not ready come first, and one with a problem before the others. */
const rank = ({ problem, ready, wanted, waitsFor = [] }: Judgement): number =>
  ready >= wanted ? 3 : waitsFor.length > 0 ? 2 : problem === '' ? 1 : 0;

export class BriefRollout {
  readonly #terminal: BriefTerminal;
  /** These three are by service name. */
  readonly #waiting = new Map<string, Judgement>();
  readonly #firstTasks = new Map<string, Task>();
  readonly #logs = new Map<string, Log>();
  /** The services whose failing health check has been printed. */
  readonly #failingChecks = new Set<string>();
  /** The services that a release has changed, if this is its last wait. */
  readonly #changed: readonly string[];
  /** Those of them whose new tasks are not all ready. */
  readonly #unready: Set<string>;
  readonly #watchesRoutes: boolean;
  #isAnnounced = false;

  constructor(terminal: BriefTerminal, services: readonly RolloutTarget[]) {
    this.#terminal = terminal;
    this.#changed = services.flatMap((each) => (each.releaseWait === 'last' ? each.name : []));
    this.#unready = new Set(this.#changed);
    this.#watchesRoutes = services.some(({ baseline }) => (baseline?.answered.length ?? 0) > 0);
  }

  take(event: RolloutEvent): void {
    const { name } = event.service;
    if (event.type === 'task-failed') {
      const { task, output, isRunning = false } = event;
      this.#logs.set(name, { task: task.name, output, isRunning });
    }
    if (event.type === 'progress') {
      this.#noteStart(event.service, event.progress);
      this.#noteCheck(name, event.progress);
    }
    if (event.type === 'progress' && event.progress.outcome === 'waiting')
      this.#waiting.set(name, event.progress);
    else if (event.type !== 'task-failed') this.#waiting.delete(name);
    this.#noteServing(event);
    this.#terminal.status(this.#statusText());
  }

  /**
   * Prints what explains the first failure. Without one, a task may still have failed on the way.
   *
   * @param failures with the causes before their consequences
   */
  async conclude(cluster: Cluster, failures: readonly Failure[]): Promise<void> {
    const terminal = this.#terminal;
    if (terminal.hasFailed) return;
    const names = failures.length > 0 ? failures.map(({ service }) => service.name) : undefined;
    const logs = [...(names ?? this.#logs.keys())].flatMap((name) => this.#logs.get(name) ?? []);
    const log = logs[0] ?? (await this.#runningLog(cluster, names?.[0] ?? ''));
    if (log !== undefined) terminal.err(logText(log));
  }

  #noteStart(
    { name, acceptsRollback }: RolloutTarget,
    { startedTask, isTaskKept }: Judgement,
  ): void {
    const { started, hasFailed } = this.#terminal;
    if (startedTask === undefined || acceptsRollback === true || hasFailed) return;
    this.#firstTasks.getOrInsert(name, startedTask);
    if (started.has(name) || isTaskKept === true || this.#terminal.isQuiet) return;
    // The service with the site often starts last.
    const isRouted = labelledRoutes(startedTask.serviceAnnotations.labels).length > 0;
    const isSite = isRouted && !started.values().some((each) => each.isRouted);
    started.set(name, { isRouted });
    if (started.size > STARTS_MAX && !isSite) return;
    const more = started.size === STARTS_MAX ? ' (later starts are not listed)' : '';
    this.#terminal.err(printedLines([`${slotName(startedTask)}: starting${more}`]));
  }

  /** The deploy continues for a while after the new code has begun to serve (RLS99). */
  #noteServing(event: RolloutEvent): void {
    const { name, releaseWait } = event.service;
    if (event.type === 'failed') this.#unready.add(name);
    if (event.type !== 'progress' || releaseWait !== 'last') return;
    const { runsChange, outcome } = event.progress;
    if (runsChange && (outcome === 'waiting' || outcome === 'converged'))
      this.#unready.delete(name);
    else this.#unready.add(name);
    const { isQuiet, hasFailed } = this.#terminal;
    if (this.#unready.size > 0 || this.#isAnnounced || isQuiet || hasFailed) return;
    const watched = this.#changed.filter((each) => (this.#waiting.get(each)?.ready ?? 0) > 0);
    if (watched.length === 0) return;
    this.#isAnnounced = true;
    const routes = this.#watchesRoutes ? ', and the routes for errors' : '';
    const names = namesText(watched, WAITS_SHOWN);
    this.#terminal.err(
      `The new release is serving; still watching ${names} for crashes${routes}\n`,
    );
  }

  /** The start timeout may keep the deploy waiting for minutes. */
  #noteCheck(name: string, { transitions }: Judgement): void {
    const found = transitions.find(({ error }) => taskCause({ err: error }) === 'health-wait');
    const printed = this.#failingChecks;
    if (found === undefined || this.#terminal.isQuiet || this.#terminal.hasFailed) return;
    if (printed.has(name) || printed.size >= ERRORS_MAX) return;
    printed.add(name);
    this.#terminal.err(printedLines([`${found.task}: ${found.error}`]));
  }

  #statusText(): string {
    const waiting = [...this.#waiting].toSorted(([, a], [, b]) => rank(a) - rank(b));
    const [first] = waiting;
    if (first === undefined) return 'Checking the services';
    const counts = waiting.map(([name, { ready, wanted }]) => `${name} (${ready}/${wanted} ready)`);
    const cause = first[1].problem || (first[1].awaited ?? '');
    return `Waiting for ${namesText(counts, WAITS_SHOWN)}${cause === '' ? '' : `: ${cause}`}`;
  }

  /** A release that answers with errors, or never becomes healthy, has no failed task. */
  async #runningLog(cluster: Cluster, service: string): Promise<Log | undefined> {
    const task = this.#firstTasks.get(service);
    if (task === undefined) return undefined;
    return { task: slotName(task), output: await lastLines(cluster, task.id), isRunning: true };
  }
}

/** The error lines of these failures, of which only the first few are spelled out. */
export function briefErrorLines(
  lines: readonly string[],
  services: readonly RolloutTarget[],
): readonly string[] {
  if (services.length <= ERRORS_MAX) return lines;
  const others = services.slice(ERRORS_MAX - 1).map(({ name }) => name);
  return [
    ...lines.slice(0, ERRORS_MAX - 1),
    `${others.length} more services are not up to date: ${namesText(others)}`,
  ];
}
