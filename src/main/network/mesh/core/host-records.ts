/**
 * A host's ID, address and key are sent once on each stream, however many networks it is on (JRN16). Pure.
 *
 * All streams share a network's encoded entries, so these name a host only by the number of a record. A record never
 * changes, so an old entry means the same to a slow reader as it did to the others. A stream gets a record with the
 * first entry that names it, and therefore learns nothing about the hosts of other networks.
 */
import { type HostRecord, NetworkChanges } from '../../../../shared/wire/gen/routes.ts';

/** A host usually has two current records at most: one for encrypted networks, and one for the others. */
const KEPT_RECORDS_PER_HOST = 4;
const NO_CHANGES = NetworkChanges.create();

/** `bytes` is a `NetworkChanges` with only this record. */
export type EncodedHost = { readonly record: HostRecord; readonly bytes: Uint8Array };

/** `bytes` is a `NetworkChanges` with one entry, which names these hosts in this order. */
export type NetworkEntry = {
  readonly bytes: Uint8Array;
  readonly length: number;
  readonly hosts: readonly EncodedHost[];
};

export const encodedHost = (record: HostRecord): EncodedHost => ({
  record,
  bytes: NetworkChanges.encode({ ...NO_CHANGES, hostRecords: [record] }),
});

/** The numbers of the records that one stream has had. */
export class SentHosts {
  readonly #numbers = new Set<number>();

  /** Starts again if most records are outdated, and returns whether it did. The node then drops its copies too. */
  forgetOutdated(hostCount: number): boolean {
    if (this.#numbers.size <= KEPT_RECORDS_PER_HOST * hostCount) return false;
    this.#numbers.clear();
    return true;
  }

  /** The encoded entries, and the records that the stream lacks for them. */
  partsOf(entries: readonly NetworkEntry[]): Uint8Array[] {
    const parts: Uint8Array[] = [];
    for (const entry of entries) {
      for (const { record, bytes } of entry.hosts) {
        if (this.#numbers.has(record.number)) continue;
        this.#numbers.add(record.number);
        parts.push(bytes);
      }
      parts.push(entry.bytes);
    }
    return parts;
  }
}
