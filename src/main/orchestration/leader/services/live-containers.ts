/**
 * Delays replacing a service's only task while its container still runs on a node whose Skein
 * daemon or Docker Engine does not respond. Nothing can stop that container, so a replacement would
 * run beside it. That is harmful for a singleton such as a cron scheduler (LIVE12).
 */
import type { Container } from '../../../../shared/host/peers/container-check.ts';
import { PEER } from '../../../../shared/host/peers/peer-limits.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { isTimedOut, mayStillRunTasks } from '../../../../shared/model/nodes/node-status.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { Leading } from '../../../cluster/store/controller.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';
import type { Rules } from './core/rules.ts';

/** Whether a node confirms in time that a container runs. */
export type RunsContainer = (
  node: Node,
  container: Container,
  timeoutMs: number,
) => Promise<boolean>;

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
   * Whether the task's node has confirmed that the container runs. It is asked once per outage.
   *
   * @param wake called when the confirmation arrives
   */
  isConfirmed(row: TaskRow, node: Node | undefined, wake: () => void): boolean {
    if (node && this.#checks.get(node.status)?.get(row.id) === 'runs') return true;
    this.#question(row, node, (runs) => runs && wake());
    return false;
  }

  /** Asks the node whether the task's container runs. Returns whether an answer is pending. */
  #question(row: TaskRow, node: Node | undefined, onAnswer: (runs: boolean) => unknown): boolean {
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
        return false;
      })
      .then((runs) => {
        checks.set(taskId, runs ? 'runs' : 'unconfirmed');
        return onAnswer(runs);
      });
    return true;
  }
}
