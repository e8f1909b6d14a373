/** Nodes that are down, or whose Docker Engine or disk is. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { engineOutageOf, outageMessage } from '../../../../shared/model/nodes/engine-outage.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { hasEnded, isDrained } from '../../../../shared/model/states.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeRole, NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { wasPlaced } from '../../../orchestration/leader/services/core/tasks.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { StoreContext } from '../context.ts';
import { eachInTurns } from '../in-turns.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

/** A worker that has left, or was drained for maintenance, is down on purpose. */
export const isDownProblem = (node: Node | undefined): boolean =>
  node !== undefined &&
  isNodeOrEngineDown(node) &&
  (node.role === NodeRole.MANAGER ||
    (!isDrained(node) && node.status.message !== NODE_MESSAGE.departed));

/** Why a node is down. */
export function downText({ status, description }: Node): string {
  const outage = engineOutageOf(description);
  if (status.state !== NodeStatusState.DOWN && outage !== undefined) return outageMessage(outage);
  // A node whose state directory is on the same disk soon falls silent too.
  if (outage?.isDisk === true && status.message !== outageMessage(outage))
    return `${status.message}; it last reported that its ${outageMessage(outage)}`;
  return status.message === '' ? 'the node is down' : status.message;
}

export function downProblemOf(node: Node, view: View): Found {
  const outage = engineOutageOf(node.description);
  const cause = outage?.isDisk ? 'disk-failed' : 'engine-down';
  return {
    code: 'node-down',
    cause: outage === undefined ? '' : cause,
    kind: 'node',
    objectId: node.id,
    name: nodeName(node),
    sinceMs: millisOf(node.meta.updatedAt),
    tasks: view.tasks.byNode(node.id).filter((row) => wasPlaced(row) && !hasEnded(row)).length,
    reason: downText(node),
    command: skeinCommand('node', 'inspect', '--pretty', node.id),
  };
}

export class DownNodes implements ProblemSource {
  readonly subject = 'the nodes';
  readonly #context: StoreContext;
  readonly #down = new Map<string, Found>();
  #dirty: Set<string>;
  #report: SourceReport = { found: [] };

  constructor(context: StoreContext) {
    this.#context = context;
    this.#dirty = new Set(
      context.store.view((view) => Array.from(view.nodes.all(), ({ id }) => id)),
    );
  }

  get ignoresTasks(): boolean {
    return this.#down.size === 0;
  }

  onChanges(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.kind === 'node') this.#dirty.add(change.object.id);
      else if (change.kind === 'task' && this.#down.size > 0) {
        const { nodeId } = change.object;
        if (this.#down.has(nodeId)) this.#dirty.add(nodeId);
      }
    }
  }

  async read(): Promise<SourceReport> {
    const dirty = this.#dirty;
    if (dirty.size === 0) return this.#report;
    this.#dirty = new Set();
    await eachInTurns(this.#context, dirty, (id, view) => {
      const node = view.nodes.get(id);
      if (node !== undefined && isDownProblem(node)) this.#down.set(id, downProblemOf(node, view));
      else this.#down.delete(id);
    });
    return (this.#report = { found: [...this.#down.values()] });
  }
}
