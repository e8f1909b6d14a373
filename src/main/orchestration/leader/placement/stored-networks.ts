/**
 * The scheduler's network rules for code that predicts its decisions from the store. Like a new leader, it does not
 * know that a network was once on both kinds of node (PL78).
 */
import type { Profile } from '../../../../shared/model/placement/profile.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { limited, needsOf, TaskNetworks } from './task-networks.ts';

export class StoredNetworks {
  #networks: TaskNetworks | undefined;

  /** Adds the limits of the task's networks to its profile. */
  limit(view: View, profile: Profile, task: Task): Profile {
    const needs = needsOf({ toTask: () => task });
    if (needs.networks.length === 0) return profile;
    return limited(profile, this.#read(view).rulesFor(needs));
  }

  /** Counts a task where it is now. */
  moved(object: TaskRow): void {
    this.#networks?.note({ kind: 'task', action: 'create', object });
  }

  /** Counts the node's tasks as stopped. */
  vacate(view: View, nodeId: string): void {
    const networks = this.#read(view);
    for (const object of view.tasks.byNode(nodeId))
      networks.note({ kind: 'task', action: 'remove', object });
  }

  #read(view: View): TaskNetworks {
    if (this.#networks !== undefined) return this.#networks;
    const networks = new TaskNetworks();
    this.#networks = networks;
    const nodes = [...view.nodes.all()];
    for (const object of nodes) networks.note({ kind: 'node', action: 'create', object });
    for (const { id } of networks.canLimit ? nodes : [])
      for (const row of view.tasks.byNode(id)) this.moved(row);
    networks.refresh();
    return networks;
  }
}
