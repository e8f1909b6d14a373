/** Converts stored nodes and services to the planner's types. */
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { hasEnded, isDead, isWanted } from '../../../../shared/model/states.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import {
  hostPortsOf,
  nodeFacts,
  profileOf,
  requestsOf,
} from '../../../../shared/model/placement/facts.ts';
import { moveIn } from '../services/core/move.ts';
import { rulesOf } from '../services/core/rules.ts';
import { isLost } from '../services/core/tasks.ts';
import { rulesOfSlot } from '../services/default-order.ts';
import { Host } from '../../../../shared/model/placement/host.ts';
import { type Hindrance, hindranceOf } from './core/immovable.ts';
import { Spread } from './core/spread.ts';
import { writtenTargetsOf } from '../../../workloads/volumes/node-data/stored.ts';
import { StoredNetworks } from '../placement/stored-networks.ts';

export class Hosts {
  readonly networks = new StoredNetworks();
  readonly #byId = new Map<string, Host>();
  readonly #portsByHost = new Map<string, Map<number, number>>();

  /** Empty until `load` has counted its tasks. */
  of(node: Node): Host {
    return this.#byId.getOrInsertComputed(node.id, () => {
      const facts = nodeFacts(node);
      const name = facts.plugins?.find(({ type }) => type === FACTS.host)?.name ?? node.id;
      return new Host(facts, this.#portsByHost.getOrInsert(name, new Map()));
    });
  }

  /** Counts a node's tasks. A move in progress counts as done, but its old task still holds its resources. */
  load(view: View, node: Node): Host {
    const host = this.of(node);
    for (const row of view.tasks.byNode(node.id)) {
      if (hasEnded(row) || (row.state < TaskState.ASSIGNED && !isWanted(row))) continue;
      const reservations = row.shared().spec.resources?.reservations;
      const { nanoCpus = 0, memoryBytes = 0, generic = [] } = reservations ?? {};
      const hostPorts = row.allocated ? hostPortsOf(row.endpoint()) : [];
      host.hold({ nanoCpus, memoryBytes, generic: requestsOf(generic), hostPorts }, 1);
      // Job tasks do not count: they are short-lived, and services would move back and forth.
      const counts = isWanted(row) && row.serviceId !== '' && row.jobIteration < 0;
      if (counts && moveOf(view, row)?.old?.id !== row.id) host.tasks += 1;
    }
    return host;
  }
}

export const moveOf = (view: View, { serviceId, slot }: TaskRow): ReturnType<typeof moveIn> =>
  slot === 0 ? undefined : moveIn(view.tasks.bySlot(serviceId, slot));

export type ReadService = {
  /** Undefined for a service without a running replica. */
  readonly spread: Spread | undefined;
  readonly hindrance: Hindrance | undefined;
};

function anonymousDataIn(view: View, service: Service): Hindrance | undefined {
  const [target] = writtenTargetsOf(view, service);
  if (target === undefined) return undefined;
  return {
    code: 'local-volume',
    reason: `the data of the anonymous volume at ${target} is on its node`,
  };
}

/** A move runs the new task beside the old one, which a scheduler must not. */
function stopFirstOrderOf(view: View, service: Service): Hindrance | undefined {
  const rows = view.tasks.byService(service.id).filter(isWanted);
  if (rulesOfSlot(view, service, rulesOf(service), rows).startsFirst) return undefined;
  return {
    code: 'stops-first',
    reason: 'its updates stop the old task first, and a move would run two at once',
  };
}

export function readService(view: View, service: Service, hosts: Hosts): ReadService {
  const hindrance =
    hindranceOf(service) ?? anonymousDataIn(view, service) ?? stopFirstOrderOf(view, service);
  if (service.spec.mode?.case !== 'replicated') return { spread: undefined, hindrance };
  const rows = view.tasks.byService(service.id);
  const running = rows.filter((row) => isWanted(row) && row.state === TaskState.RUNNING);
  const tasks = running.flatMap(({ id, slot, nodeId }) => {
    const node = view.nodes.get(nodeId);
    return node === undefined ? [] : [{ id, slot, host: hosts.of(node) }];
  });
  // Changing constraints or labels replaces no task, so use the service's, not the task's.
  const sample = running[0]?.toTask();
  const { task: spec, annotations: serviceAnnotations } = service.spec;
  const next = sample && { ...sample, spec, serviceAnnotations };
  return {
    spread: next && new Spread(hosts.networks.limit(view, profileOf(next), next), tasks),
    hindrance: hindrance ?? unsettled(view, service, rows),
  };
}

/** This also keeps a service to one move at a time, until the old task has stopped. */
function unsettled(view: View, service: Service, rows: readonly TaskRow[]): Hindrance | undefined {
  const { isFresh } = rulesOf(service);
  const slots = new Set<number>();
  const isSettled = rows.every((row) => {
    const node = view.nodes.get(row.nodeId);
    if (!isWanted(row)) return hasEnded(row) || isDead(node);
    if (slots.has(row.slot)) return false;
    slots.add(row.slot);
    return row.state === TaskState.RUNNING && !isLost(node) && isFresh(row, node);
  });
  if (isSettled) return undefined;
  return { code: 'unsettled', reason: 'some of its tasks are starting, stopping or moving' };
}
