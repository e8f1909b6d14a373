/**
 * Delays replacing a service's only task while its container still runs on a node whose Skein
 * daemon or Docker Engine does not respond. Nothing can stop that container, so a replacement would
 * run beside it. That is harmful for a singleton such as a cron scheduler (LIVE12), and repeats
 * the work of a job (LIVE13).
 */
import type { Container } from '../../../../shared/host/peers/container-check.ts';
import { PEER } from '../../../../shared/host/peers/peer-limits.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { isJob } from '../../../../shared/model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { isTimedOut, mayStillRunTasks } from '../../../../shared/model/nodes/node-status.ts';
import { isUnchecked } from '../../../../shared/model/services/monitor.ts';
import { runsToEnd } from '../../../../shared/model/services/run-outcome.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { Leading } from '../../../cluster/store/controller.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { runsAsMigration } from '../../../workloads/releases/jobs.ts';
import type { Rules } from './core/rules.ts';

/** Whether a container runs. Undefined if its node does not answer in time. */
export type RunsContainer = (
  node: Node,
  container: Container,
  timeoutMs: number,
) => Promise<boolean | undefined>;

/**
 * How long to wait for a node to confirm that a container runs.
 *
 * - `silent`: the node has missed its heartbeats. It is usually dead, and waiting delays its tasks'
 *   replacements.
 * - `up`: the node is known to be up, but may be overloaded and slow to answer.
 */
const TIMEOUT_MS = { silent: 2 * PEER.silenceMs, up: 3 * PEER.answerMs } as const;

type Check = 'asking' | 'runs' | 'unconfirmed';

export const mustRunAlone = ({ spec }: Service, { startsFirst }: Rules): boolean =>
  !startsFirst &&
  spec.mode?.case === 'replicated' &&
  spec.mode.value.replicas === 1n &&
  hasComposeDefaults(spec.annotations);

/** Whether the service is a job, a one-off command, or a migration. */
export const isOneTime = (view: View, { spec }: Service, row: TaskRow): boolean =>
  isRun(spec.annotations) ||
  (hasComposeDefaults(spec.annotations) && (isJob(spec) || runsAsMigration(view, row)));

/** Whether the service runs once or is a background worker, which its file does not tell apart. */
export const mayBeOneTime = ({ spec }: Service): boolean => runsToEnd(spec) && isUnchecked(spec);

export class LiveContainers {
  readonly #leading: Leading;
  readonly #ask: RunsContainer | undefined;
  /**
   * The state of each container check, by task ID. The outer key is the node's status object, so
   * that each new outage starts with no results.
   */
  readonly #checks = new WeakMap<Node['status'], Map<string, Check>>();

  constructor(leading: Leading, ask: RunsContainer | undefined) {
    this.#leading = leading;
    this.#ask = ask;
  }

  /**
   * Asks the task's node again whether the container runs. Returns true until the node fails to
   * confirm it.
   *
   * @param wake called when the node fails to confirm it
   */
  mayRun(row: TaskRow, node: Node | undefined, wake: () => void): boolean {
    return this.#question(row, node, (runs) => runs || wake());
  }

  /**
   * Like `mayRun`, but also true once the container has ended, for as long as its node answers.
   * Only that node's Docker Engine knows whether the task has done its work.
   */
  mayReport(row: TaskRow, node: Node | undefined, wake: () => void): boolean {
    return this.#question(row, node, (runs) => runs || wake(), true);
  }

  /**
   * Whether the task's node has confirmed that the container runs. It is asked once per outage.
   *
   * @param wake called when the confirmation arrives
   */
  isConfirmed(row: TaskRow, node: Node | undefined, wake: () => void): boolean {
    if (node && this.#checks.get(node.status)?.get(row.id) === 'runs') return true;
    this.#question(row, node, (runs) => runs && wake());
    return false;
  }

  /**
   * Asks the node whether the task's container runs. Returns whether an answer is pending.
   *
   * @param acceptsEnd whether a container that has ended counts as one that runs
   */
  #question(
    row: TaskRow,
    node: Node | undefined,
    onAnswer: (runs: boolean) => unknown,
    acceptsEnd = false,
  ): boolean {
    const container = row.status().runtimeStatus?.value;
    if (this.#ask === undefined || container === undefined) return false;
    if (node === undefined || !mayStillRunTasks(node)) return false;
    const checks = this.#checks.getOrInsertComputed(node.status, () => new Map());
    const taskId = row.id;
    const last = checks.get(taskId);
    if (last === 'asking' || last === 'unconfirmed') return last === 'asking';
    checks.set(taskId, 'asking');
    const isUp = last === 'runs' || !isTimedOut(node);
    void this.#ask(node, container, isUp ? TIMEOUT_MS.up : TIMEOUT_MS.silent)
      .catch((error: unknown) => {
        this.#leading.log.warn(
          { taskId, error: whyOf(error) },
          'cannot ask whether a container runs',
        );
        return undefined;
      })
      .then((answer) => {
        const runs = acceptsEnd ? answer !== undefined : answer === true;
        checks.set(taskId, runs ? 'runs' : 'unconfirmed');
        return onAnswer(runs);
      });
    return true;
  }
}
