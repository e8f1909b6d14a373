/** What each type of provider implements. Names are complete, in lower case and without a final dot. */
import { formatAddress, parseAddress } from '../../../../shared/model/addresses.ts';

export const RECORD_TYPES = ['A', 'AAAA', 'TXT', 'CNAME'] as const;
export const REQUEST_TIMEOUT_MS = 10_000;

export type DnsRecord = {
  readonly type: (typeof RECORD_TYPES)[number];
  readonly value: string;
  /** Undefined if it is unknown or cannot be set. */
  readonly ttlSeconds: number | undefined;
};

export type RecordChange = {
  readonly name: string;
  readonly type: 'A' | 'AAAA' | 'TXT';
  /** Created, or given the provider's TTL, before any record is removed. */
  readonly put: readonly string[];
  readonly remove: readonly string[];
  /** The other values of this name and type, which stay. */
  readonly keep: readonly string[];
};

export type Provider = {
  /**
   * Creates and deletes a record. Resolves with a warning if the provider may be usable although that was not shown.
   * @param hosts the hosts of the routes in the zone
   * @throws if the settings cannot work
   */
  check(hosts: readonly string[]): Promise<string | undefined>;
  /** @throws if the provider accepts records, but knows that resolvers do not get them */
  checkServed?(): Promise<void>;
  /** The records of exactly this name, and not those of a wildcard that matches it. */
  read(name: string): Promise<DnsRecord[]>;
  change(change: RecordChange): Promise<void>;
};

export const trialName = (zone: string): string => `_skein-check.${zone}`;

/** Adds a value to the name's TXT records, reads it back and removes it. */
export async function tryRecord(provider: Provider, name: string, text = 'skein'): Promise<void> {
  const texts = async (): Promise<string[]> => valuesOf(await provider.read(name), 'TXT');
  const keep = (await texts()).filter((value) => value !== text);
  await provider.change({ name, type: 'TXT', keep, put: [text], remove: [] });
  const isStored = (await texts()).includes(text);
  await provider.change({ name, type: 'TXT', keep, put: [], remove: [text] });
  if (!isStored) throw new Error(`it accepted a TXT record at ${name}, but does not return it`);
}

/** In a form that can be compared. Undefined for other types. @throws if an address is malformed */
export function recordOf(
  typeText: string,
  text: string,
  ttlSeconds?: number,
): DnsRecord | undefined {
  const type = RECORD_TYPES.find((each) => each === typeText);
  if (type === undefined) return undefined;
  if (type === 'TXT' || type === 'CNAME')
    return { type, value: text.replace(/^"([^"]*)"$/, '$1'), ttlSeconds };
  const address = parseAddress(text);
  if (address?.family !== (type === 'A' ? 4 : 6))
    throw new Error(`it returned an invalid ${type} record`);
  return { type, value: formatAddress(address), ttlSeconds };
}

export const valuesOf = (records: readonly DnsRecord[], ...types: DnsRecord['type'][]): string[] =>
  records.flatMap(({ type, value }) => (types.includes(type) ? value : [])).toSorted();
