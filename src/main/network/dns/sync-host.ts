/** Brings the address records of one host in line with the entry nodes, and stores the result (DNS3, DNS4). */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import type { DnsHost, StoredDnsProvider } from '../../../shared/wire/gen/dns.ts';
import type { DnsTerm } from './context.ts';
import { type Targets, typeOf, wantedAddresses } from './core/targets.ts';
import { type DnsRecord, type RecordChange, valuesOf } from './providers/provider.ts';
import { hostIn, isManaged, providerFor, putHost } from './stored.ts';
import { openZone, ProviderError } from './zone.ts';

const NO_NODES =
  'no entry node is healthy, not drained and has a public address, so the records stay as they are; ' +
  'a node behind NAT needs "skein node update --public-addr"';

type Outcome = Partial<DnsHost> & Pick<DnsHost, 'status' | 'error'>;

export const addressesIn = (records: readonly DnsRecord[]): string[] =>
  valuesOf(records, 'A', 'AAAA');

export function conflictIn(
  host: string,
  records: readonly DnsRecord[],
  owned: readonly string[],
): string | undefined {
  if (valuesOf(records, 'CNAME').length > 0)
    return 'it has a CNAME record; delete that at the provider';
  const foreign = addressesIn(records).filter((each) => !owned.includes(each));
  return foreign.length === 0
    ? undefined
    : `it has records that this cluster did not create (${foreign.slice(0, 5).join(', ')}); unless they are of a cluster that has replaced this one, replace them with "${skeinCommand('dns', 'adopt', host)}"`;
}

/** A family that loses all its records comes last, so that the name always has an address. */
function changesOf(
  name: string,
  records: readonly DnsRecord[],
  wanted: readonly string[],
  ttl: number,
): RecordChange[] {
  const fitting = addressesIn(records.filter(({ ttlSeconds = ttl }) => ttlSeconds === ttl));
  return (['A', 'AAAA'] as const)
    .map((type) => {
      const own = wanted.filter((each) => typeOf(each) === type);
      return {
        name,
        type,
        put: own.filter((each) => !fitting.includes(each)),
        keep: own.filter((each) => fitting.includes(each)),
        remove: valuesOf(records, type).filter((each) => !own.includes(each)),
      };
    })
    .filter(({ put, remove }) => put.length + remove.length > 0)
    .toSorted((a, b) => b.put.length - a.put.length);
}

/** Resolves with false, and stores nothing, if the route or the provider has changed meanwhile. */
function save(
  { store, env }: DnsTerm,
  stored: StoredDnsProvider,
  host: string,
  fields: Partial<DnsHost>,
): Promise<boolean> {
  return store.update((tx) => {
    if (providerFor(tx, host)?.revision !== stored.revision || !isManaged(tx, host)) return false;
    const old = hostIn(tx, host, stored.provider.zone);
    const sinceMs =
      ((fields.status ?? old.status) === old.status && old.sinceMs) || Math.floor(env.nowMs());
    putHost(tx, env.newId, { ...old, ...fields, sinceMs });
    return true;
  });
}

async function apply(
  term: DnsTerm,
  stored: StoredDnsProvider,
  host: string,
  targets: () => Targets,
): Promise<Outcome> {
  const { zone: zoneName, ttlSeconds } = stored.provider;
  const zone = openZone(stored, term);
  const records = await zone.read(host);
  const addresses = addressesIn(records);
  const { owned } = term.store.view((view) => hostIn(view, host, zoneName));
  const conflict = conflictIn(host, records, owned);
  if (conflict !== undefined) return { addresses, status: 'conflict', error: conflict };
  const wanted = wantedAddresses(targets(), addresses);
  if (wanted.length === 0) {
    return targets().unknown.length > 0
      ? { addresses, status: 'pending', error: '' }
      : { addresses, status: 'no-nodes', error: NO_NODES };
  }
  const done = { owned: wanted, status: 'ok', error: '' };
  const changes = changesOf(host, records, wanted, ttlSeconds);
  if (changes.length === 0) return { ...done, addresses };
  // The next leader must recognize the new records, even if this one never learns that they exist.
  if (!(await save(term, stored, host, { addresses, owned: [...new Set([...owned, ...wanted])] })))
    return { status: 'pending', error: '' };
  for (const change of changes) await zone.change(change);
  const after = addressesIn(await zone.read(host));
  // A program that moves a floating IP chooses one of the addresses.
  const needed = stored.provider.type === 'command' ? 1 : wanted.length;
  if (after.length < needed || after.some((each) => !wanted.includes(each))) {
    const error = `the provider accepted ${wanted.join(', ')}, but returns ${after.join(', ') || 'no address'}`;
    return { addresses: after, status: 'failing', error };
  }
  if (after.join() !== addresses.join())
    term.log.info({ host, from: addresses, to: after }, 'changed DNS records');
  const cachedUntilMs = Math.floor(term.env.nowMs()) + ttlSeconds * 1000;
  return {
    ...done,
    addresses: after,
    ...(addresses.some((each) => !after.includes(each)) && { cachedUntilMs }),
  };
}

/** Resolves with the host's status; undefined if there is nothing to do until the store changes. */
export async function syncHost(
  term: DnsTerm,
  host: string,
  targets: () => Targets,
): Promise<string | undefined> {
  const { store, log } = term;
  const stored = store.view((view) =>
    isManaged(view, host) ? providerFor(view, host) : undefined,
  );
  if (stored === undefined || stored.provider.held) return undefined;
  let outcome: Outcome | undefined;
  try {
    outcome = await apply(term, stored, host, targets);
    if (outcome.status === 'ok') await openZone(stored, term).checkServed?.();
  } catch (error) {
    if (!(error instanceof ProviderError)) throw error;
    outcome = { ...outcome, status: 'failing', error: error.message };
  }
  const { status, error: reason } = outcome;
  if (
    reason !== '' &&
    status !== store.view((view) => hostIn(view, host, stored.provider.zone)).status
  )
    log.warn({ host, reason }, 'cannot update DNS records');
  await save(term, stored, host, outcome);
  return status;
}
