/**
 * A host's own tasks and addresses on one network, which it needs to serve virtual IPs. They have their own journal,
 * because the host may have no tunnel or key, and then does not get the network's. Pure.
 */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { ATTACHMENT_ID } from '../../../../shared/model/networks/host-tasks.ts';
import {
  NeighbourPlace,
  type NeighbourTask,
  NetworkMachine,
  VirtualIpChanges,
} from '../../../../shared/wire/gen/routes.ts';
import type { IndexedTask, Place } from './indexed-task.ts';
import { Journal, type JournalTable } from './journal.ts';
import { attachmentTasks } from './journal-records.ts';

type LocalTask = { readonly task: IndexedTask; readonly place: Place };

const NO_CHANGES = VirtualIpChanges.create();
const NO_MACHINE = NetworkMachine.create();
const NO_PLACE = NeighbourPlace.create();

/** Without names: a host does not need them to balance connections. */
function unnamed({
  task: { id, local },
  place: { template, addresses },
}: LocalTask): NeighbourTask {
  const { healthy, lastResort, abandoned, starting } = local;
  const { networkId, fields } = template;
  const places = [{ ...NO_PLACE, networkId, addresses, serviceId: fields.serviceId }];
  return { id, healthy, places, lastResort, abandoned, starting };
}

export class LocalTasks implements JournalTable<string> {
  readonly networkId: string;
  /** Its keys are task IDs, and its entries are `VirtualIpChanges`. */
  readonly journal = new Journal<string>(this);
  readonly #tasks = new Map<string, LocalTask>();
  #attachments: readonly string[];

  constructor(networkId: string, attachments: readonly string[]) {
    this.networkId = networkId;
    this.#attachments = attachments;
  }

  get size(): number {
    return this.#tasks.size;
  }

  add(local: LocalTask): void {
    this.#tasks.set(local.task.id, local);
    this.journal.record(local.task.id);
  }

  remove(taskId: string): void {
    this.#tasks.delete(taskId);
    this.journal.record(taskId);
  }

  setAttachments(addresses: readonly string[]): void {
    if (deepEqual(addresses, this.#attachments)) return;
    this.#attachments = addresses;
    this.journal.record(ATTACHMENT_ID);
  }

  encodeChanges(ids: ReadonlySet<string>): Uint8Array {
    const tasks: NeighbourTask[] = [];
    const removedTasks: string[] = [];
    for (const id of ids) {
      const local = this.#tasks.get(id);
      if (local !== undefined) tasks.push(unnamed(local));
      else if (id !== ATTACHMENT_ID || this.#attachments.length === 0) removedTasks.push(id);
      else tasks.push(...attachmentTasks(this.networkId, this.#attachments));
    }
    return this.#encode({ tasks, removedTasks, partial: true });
  }

  encodeSnapshot(): Uint8Array {
    const attachments = attachmentTasks(this.networkId, this.#attachments);
    return this.#encode({ tasks: [...Array.from(this.#tasks.values(), unnamed), ...attachments] });
  }

  #encode(fields: Partial<NetworkMachine>): Uint8Array {
    const local = [{ ...NO_MACHINE, networkId: this.networkId, ...fields }];
    return VirtualIpChanges.encode({ ...NO_CHANGES, local });
  }
}
