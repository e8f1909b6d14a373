/** Services on a network whose serving tasks are on hosts that it does not connect. Only the tasks of changed services are read again. */
import { maySplit, splitOf } from '../../../../shared/client/diagnosis/diagnose-networks.ts';
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { NetworkAttachment } from '../../../../shared/wire/gen/objects.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { downNodes } from '../../../orchestration/control/down-nodes.ts';
import type { StoreContext } from '../context.ts';
import { eachInTurns } from '../in-turns.ts';
import { aboutService } from '../services/describe.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

/** The serving tasks of one version of a service, on one network. */
type Use = {
  readonly serviceId: string;
  readonly attachment: NetworkAttachment;
  readonly nodeIds: readonly string[];
  /** Of the whole service. */
  readonly tasks: number;
};

function usesOf(serviceId: string, view: View): readonly Use[] {
  const nodeOf = downNodes(view);
  const rows = view.tasks
    .byService(serviceId)
    .filter((row) => row.attached && isServing(row, nodeOf(row)));
  // The tasks of one version of the spec have the same networks.
  return [...Map.groupBy(rows, (row) => row.specVersion).values()].flatMap((group) => {
    const nodeIds = [...new Set(group.map(({ nodeId }) => nodeId))];
    const attachments = group[0]?.toTask().networks ?? [];
    return attachments.map((attachment) => ({
      serviceId,
      attachment,
      nodeIds,
      tasks: rows.length,
    }));
  });
}

/** @param uses all those of one network */
function problemsOf(uses: readonly Use[], view: View): readonly Found[] {
  const ids = new Set(uses.flatMap(({ nodeIds }) => nodeIds));
  const reason = splitOf(
    [...ids].flatMap((id) => view.nodes.get(id) ?? []),
    uses.map(({ attachment }) => attachment),
  );
  if (reason === undefined) return [];
  const command = skeinCommand('node', 'ls');
  return uses.flatMap(({ serviceId, tasks }) => {
    const service = view.services.get(serviceId);
    return service === undefined
      ? []
      : { ...aboutService(service), code: 'network-split', tasks, reason, command };
  });
}

export class SplitNetworks implements ProblemSource {
  readonly subject = 'the networks';
  readonly hasStacks = true;
  readonly pollMs = 2000;
  readonly #context: StoreContext;
  readonly #found = new Map<string, Found>();
  readonly #uses = new Map<string, readonly Use[]>();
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
      else if (kind === 'task' && (action !== 'remove' || this.#uses.has(object.serviceId)))
        this.#dirty.add(object.serviceId);
    }
  }

  async read(): Promise<SourceReport> {
    if (this.#haveNodesChanged) await this.#markForNodes();
    const dirty = this.#dirty;
    this.#dirty = new Set();
    this.#context.store.view((view) => {
      for (const id of this.#uses.keys()) if (view.services.get(id) === undefined) dirty.add(id);
    });
    await eachInTurns(this.#context, dirty, (id, view) => {
      if (this.#maySplit && view.services.get(id) !== undefined)
        this.#uses.set(id, usesOf(id, view));
      else this.#uses.delete(id);
    });
    if (dirty.size > 0) await this.#judge();
    return { found: [...this.#found.values()] };
  }

  async #judge(): Promise<void> {
    const byNetwork = Map.groupBy(
      [...this.#uses.values()].flat(),
      (use) => use.attachment.network?.id,
    );
    this.#found.clear();
    await eachInTurns(this.#context, byNetwork.values(), (uses, view) => {
      for (const found of problemsOf(uses, view)) this.#found.set(found.objectId, found);
    });
  }

  async #markForNodes(): Promise<void> {
    const nodes = this.#context.store.view((view) => [...view.nodes.all()]);
    const nodeIds = this.#maySplit ? this.#dirtyNodes : nodes.map(({ id }) => id);
    this.#dirtyNodes = new Set();
    this.#haveNodesChanged = false;
    this.#maySplit = maySplit(nodes);
    if (!this.#maySplit) this.#uses.clear();
    for (const id of this.#found.keys()) this.#dirty.add(id);
    await eachInTurns(this.#context, this.#maySplit ? nodeIds : [], (nodeId, view) => {
      for (const { serviceId } of view.tasks.byNode(nodeId)) this.#dirty.add(serviceId);
    });
  }
}
