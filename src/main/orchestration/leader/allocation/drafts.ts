/** Reserves addresses for drafts. The thread allocates them like new tasks, and cannot tell the difference. */
import { networkRefs } from '../../../../shared/model/networks/allocation.ts';
import { networkDriver } from '../../../../shared/model/networks/networks.ts';
import type { FromAllocator } from '../../../../shared/lanes/allocation.ts';
import type { NetworkAttachment, Service } from '../../../../shared/wire/gen/objects.ts';
import type { View } from '../../../cluster/store/view.ts';
import { type AddressReservation, type Draft, DraftWaits } from '../mirror/drafts.ts';
import { attachmentTo } from './facts.ts';
import type { AllocationMirror, DraftRequest } from './mirror.ts';
import { type AllocationWriter, attachmentsOf } from './writer.ts';

type Parts = {
  readonly mirror: AllocationMirror;
  readonly writer: AllocationWriter;
  readonly enqueue: () => void;
};

export class AllocationDrafts {
  readonly waits = new DraftWaits();
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  networksOf(head: View, service: Service): readonly NetworkAttachment[] {
    return networkRefs(service.spec.task, service).flatMap(({ target }) => {
      const network = head.networks.get(target);
      if (network === undefined) return [];
      // A network that was created just before its service may not be allocated yet.
      const driverState = network.driverState ?? { name: networkDriver(network.spec), options: {} };
      return attachmentTo({ ...network, driverState }, []);
    });
  }

  reserve(service: Service): AddressReservation {
    const { mirror, enqueue } = this.#parts;
    const requests: DraftRequest[] = [];
    return {
      isLost: this.waits.watchThread(),
      add: (drafts) => {
        const request = { service, drafts };
        requests.push(request);
        mirror.draftRequests.add(request);
        enqueue();
      },
      answered: () => this.waits.wait(() => !requests.some((one) => mirror.draftRequests.has(one))),
      fieldsOf: (head, networkIds) => {
        const addresses = networkIds.map((networkId) => ({ networkId, addresses: [] }));
        return {
          networks: attachmentsOf(head, addresses, networkRefs(service.spec.task, service)),
          endpoint: head.services.get(service.id)?.endpoint,
        };
      },
      end: (unused) => {
        for (const request of requests) mirror.draftRequests.delete(request);
        for (const { id } of unused) mirror.dropDraft(id);
        if (unused.length > 0) enqueue();
      },
    };
  }

  /**
   * Takes the drafts' part of an answer. It passes through the writer, because an address may be one
   * that an earlier answer takes from a node or a service.
   */
  take({ networks, tasks, addresses }: Extract<FromAllocator, { t: 'tasks' }>): void {
    const { mirror, writer } = this.#parts;
    if (mirror.tasks.drafts === 0) return;
    const networkIds = networks.map((number) => mirror.networks.at(number)?.id ?? '');
    const drafts = Array.from(tasks, (number): Draft | undefined => mirror.tasks.draftAt(number));
    const { length } = networkIds;
    const grant = (): void => {
      for (const [i, draft] of drafts.entries()) {
        if (draft === undefined) continue;
        draft.grant = { networkIds, addresses: addresses.slice(i * length, (i + 1) * length) };
      }
    };
    writer.add({ op: 'call', run: grant });
  }

  turned(turn: number): void {
    if (this.waits.isEmpty) return;
    this.#parts.writer.add({ op: 'call', run: () => this.waits.turned(turn) });
  }
}
