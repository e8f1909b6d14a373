/**
 * Builds a plan in pieces. The store may change between them, so each move is validated when it
 * begins.
 */
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { LeftService, RebalancePlan, TaskMove } from '../../../../shared/wire/gen/operator.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { Host } from '../../../../shared/model/placement/host.ts';
import { choicesOf, type PlannedMove, planMoves, type Scope } from './core/plan.ts';
import type { Spread } from './core/spread.ts';
import { Hosts, readService } from './read.ts';

export type PlanOptions = {
  readonly serviceIds: readonly string[];
  /** Whether to list every service that cannot move, or only those that another node would suit better. */
  readonly explainsAll: boolean;
  readonly movesMax: number;
  /** Narrows the available nodes to those that may receive tasks. */
  readonly receives?: (node: Node) => boolean;
};

type Pieces<T> = Generator<undefined, T, void>;

export function* planRebalance(store: Store, options: PlanOptions): Pieces<RebalancePlan> {
  const hosts = new Hosts();
  const nodes = yield* readNodes(store, hosts, options);
  const services = new Map<Spread, Service>();
  const left: LeftService[] = [];
  for (const serviceId of options.serviceIds) {
    store.head((view) => {
      const service = view.services.get(serviceId);
      if (service === undefined) return;
      const { spread, hindrance } = readService(view, service, hosts);
      if (hindrance === undefined) {
        if (spread !== undefined) services.set(spread, service);
      } else if (options.explainsAll || (spread && choicesOf(spread, nodes).some(() => true))) {
        left.push({ serviceId, service: service.spec.annotations.name, ...hindrance });
      }
    });
    yield undefined;
  }
  const moves: TaskMove[] = [];
  for (const move of planMoves({ ...nodes, spreads: [...services.keys()] })) {
    const service = move && services.get(move.spread);
    if (move !== undefined && service !== undefined) {
      if (moves.length === options.movesMax) return { moves, left, hasMore: true };
      moves.push(described(move, service));
    }
    yield undefined;
  }
  return { moves, left, hasMore: false };
}

function* readNodes(store: Store, hosts: Hosts, { receives }: PlanOptions): Pieces<Scope> {
  const sources = new Set<Host>();
  const targets: Host[] = [];
  const nodes = store.head((view) => [...view.nodes.all()]);
  for (const node of nodes.toSorted((a, b) => (a.id < b.id ? -1 : 1))) {
    const host = store.head((view) => hosts.load(view, node));
    if (node.status.state === NodeStatusState.READY) sources.add(host);
    if (host.facts.available && (receives?.(node) ?? true)) targets.push(host);
    yield undefined;
  }
  return { sources, targets, spreads: [] };
}

const nameOf = ({ id, facts }: Host): string => facts.subject.hostname || id;

const described = ({ task, to, gain }: PlannedMove, { id, spec }: Service): TaskMove => ({
  serviceId: id,
  service: spec.annotations.name,
  taskId: task.id,
  slot: task.slot,
  fromNodeId: task.host.id,
  fromNode: nameOf(task.host),
  toNodeId: to.id,
  toNode: nameOf(to),
  reason: gain,
});
