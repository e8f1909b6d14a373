/** Services whose serving tasks are on hosts that their networks do not connect. A read judges only those that have changed. */
import { maySplit, splitOf } from '../../../../shared/client/diagnosis/diagnose-networks.ts';
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { StoreContext } from '../context.ts';
import { eachInTurns } from '../in-turns.ts';
import { aboutService } from '../services/describe.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

function problemOf(serviceId: string, view: View): Found | undefined {
  const service = view.services.get(serviceId);
  if (service === undefined) return undefined;
  const rows = view.tasks
    .byService(serviceId)
    .filter((row) => row.attached && isServing(row, view.nodes.get(row.nodeId)));
  const nodeIds = new Set(rows.map(({ nodeId }) => nodeId));
  const nodes = [...nodeIds].flatMap((id) => view.nodes.get(id) ?? []);
  if (!maySplit(nodes)) return undefined;
  // The tasks of one version of the spec have the same networks.
  const examples = new Map(rows.map((row) => [row.specVersion, row]));
  const reason = splitOf(
    nodes,
    [...examples.values()].flatMap((row) => row.toTask().networks),
  );
  if (reason === undefined) return undefined;
  const command = skeinCommand('node', 'ls');
  return { ...aboutService(service), code: 'network-split', tasks: rows.length, reason, command };
}

export class SplitNetworks implements ProblemSource {
  readonly subject = 'the networks';
  readonly hasStacks = true;
  readonly pollMs = 2000;
  readonly #context: StoreContext;
  readonly #found = new Map<string, Found>();
  #dirty = new Set<string>();
  #dirtyNodes = new Set<string>();
  /** False in most clusters, which then cost nothing. */
  #maySplit = false;
  #haveNodesChanged = true;

  constructor(context: StoreContext) {
    this.#context = context;
  }

  get ignoresTasks(): boolean {
    return !this.#maySplit;
  }

  onChanges(changes: readonly Change[]): void {
    for (const { kind, action, object } of changes) {
      if (kind === 'node') this.#haveNodesChanged = true;
      if (!this.#maySplit) continue;
      // A removed object leaves the sets, which stay bounded while nobody reads.
      if (kind === 'node' && action === 'remove') this.#dirtyNodes.delete(object.id);
      else if (kind === 'node') this.#dirtyNodes.add(object.id);
      else if (kind === 'service' && action === 'remove') this.#dirty.delete(object.id);
      else if (kind === 'task' && action !== 'remove') this.#dirty.add(object.serviceId);
    }
  }

  async read(): Promise<SourceReport> {
    if (this.#haveNodesChanged) await this.#markForNodes();
    const dirty = this.#dirty;
    this.#dirty = new Set();
    this.#context.store.view((view) => {
      for (const id of this.#found.keys())
        if (view.services.get(id) === undefined) this.#found.delete(id);
    });
    await eachInTurns(this.#context, dirty, (id, view) => {
      const found = problemOf(id, view);
      if (found === undefined) this.#found.delete(id);
      else this.#found.set(id, found);
    });
    return { found: [...this.#found.values()] };
  }

  async #markForNodes(): Promise<void> {
    const nodes = this.#context.store.view((view) => [...view.nodes.all()]);
    const nodeIds = this.#maySplit ? this.#dirtyNodes : nodes.map(({ id }) => id);
    this.#dirtyNodes = new Set();
    this.#haveNodesChanged = false;
    this.#maySplit = maySplit(nodes);
    for (const id of this.#found.keys()) this.#dirty.add(id);
    await eachInTurns(this.#context, this.#maySplit ? nodeIds : [], (nodeId, view) => {
      for (const { serviceId } of view.tasks.byNode(nodeId)) this.#dirty.add(serviceId);
    });
  }
}
