/** COMPAT(0.8): That version has no host records: each entry has the ID, address and key of its hosts. Pure. */
import { type JournalHost, NetworkChanges } from '../../../../shared/wire/gen/routes.ts';
import type { NetworkEntry } from './host-records.ts';

/** The streams of such nodes share their encoded entries too. */
const converted = new WeakMap<NetworkEntry, Uint8Array>();

function convert({ bytes, hosts }: NetworkEntry): Uint8Array {
  if (hosts.length === 0) return bytes;
  const message = NetworkChanges.decode(bytes);
  const entries = message.entries.map((entry) => ({
    ...entry,
    hosts: entry.hosts.map((host, at) => {
      const { id, address, wireguard } = hosts[at]!.record;
      return { ...host, id, address, wireguard, record: 0 };
    }),
  }));
  return NetworkChanges.encode({ ...message, entries });
}

/** An entry for a node of version 0.8. */
export const withInlineHosts = (entry: NetworkEntry): Uint8Array =>
  converted.getOrInsertComputed(entry, convert);

/** Whether a leader of version 0.8 has sent this host. */
export const isInlineHost = ({ record }: JournalHost): boolean => record === 0;
