/**
 * Keeps a service's only task in its slot while its container runs on a node whose daemon or Docker Engine does not
 * respond. Nothing can stop that container, so a replacement would be a second scheduler (LIVE12).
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

/** A silent node is usually dead, and the question delays its replacements. One that is known to be up may be overloaded. */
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
  /** By task ID, and keyed by the node's status object, so that each outage asks again. */
  readonly #checks = new WeakMap<Node['status'], Map<string, Check>>();

  constructor(leading: Leading, ask: RunsContainer | undefined) {
    this.#leading = leading;
    this.#ask = ask;
  }

  /**
   * Asks the task's node again, and returns true until it has failed to confirm that the container runs.
   *
   * @param wake called when that happens
   */
  mayRun(row: TaskRow, node: Node | undefined, wake: () => void): boolean {
    return this.#question(row, node, (runs) => runs || wake());
  }

  /**
   * Asks the task's node once in each outage, and returns false until it has confirmed that the container runs.
   *
   * @param wake called when that happens
   */
  isConfirmed(row: TaskRow, node: Node | undefined, wake: () => void): boolean {
    if (node && this.#checks.get(node.status)?.get(row.id) === 'runs') return true;
    this.#question(row, node, (runs) => runs && wake());
    return false;
  }

  /** Returns whether an answer is to come. */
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
