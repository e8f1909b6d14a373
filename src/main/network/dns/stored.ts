/** Providers are internal secrets, because they contain credentials. Hosts and the failures of nodes are records. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { ANY_ROUTE, labelledRoutes } from '../../../shared/model/routes/http-routes.ts';
import type { Route } from '../../../shared/model/routes/route-syntax.ts';
import { DnsHost, DnsNodeFailures, StoredDnsProvider } from '../../../shared/wire/gen/dns.ts';
import { RecordKind } from '../../cluster/store/record-kind.ts';
import { SecretKind } from '../../cluster/store/secret-kind.ts';
import type { Change, Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';

const PROVIDER_PREFIX = 'com.skein.dns-provider/';

/** By zone. */
export const dnsProviders = new SecretKind(PROVIDER_PREFIX, StoredDnsProvider);
export const dnsHosts = new RecordKind('dns-host', DnsHost, ({ host }) => host);
export const nodeFailures = new RecordKind('dns-node', DnsNodeFailures, ({ nodeId }) => nodeId);

export const HELD_CAUSE =
  'this cluster was restored from a backup, and the original may still use the zone; if the original is gone, run "skein dns resume"';
export const NO_PROVIDER_CAUSE =
  'its zone has no DNS provider; add one with "skein dns provider create"';

export const isProviderChange = ({ kind, object }: Change): boolean =>
  kind === 'secret' && object.spec.annotations.name.startsWith(PROVIDER_PREFIX);

/** The provider of the longest zone that contains the host. */
export function providerFor(view: View, host: string): StoredDnsProvider | undefined {
  for (let name = host; name !== ''; name = name.replace(/^[^.]*\.?/, '')) {
    const found = dnsProviders.get(view, name);
    if (found !== undefined) return found;
  }
  return undefined;
}

export const routesIn = (view: View): Route[] =>
  view.services
    .find('route', ANY_ROUTE)
    .flatMap(({ spec }) => labelledRoutes(spec.annotations.labels));

export const managedHosts = (view: View): Set<string> =>
  new Set(routesIn(view).flatMap(({ host, dns }) => (dns === undefined ? [] : host)));

export const isManaged = (view: View, host: string): boolean =>
  view.services
    .find('route', host)
    .flatMap(({ spec }) => labelledRoutes(spec.annotations.labels))
    .some((route) => route.host === host && route.dns !== undefined);

/** What was owned in another zone does not count in this one. */
export function hostIn(view: View, host: string, zone: string): DnsHost {
  const stored = dnsHosts.find(view, host)[0]?.value;
  return stored?.zone === zone ? stored : DnsHost.create({ host, zone, status: 'pending' });
}

export function putHost(tx: Transaction, newId: () => string, value: DnsHost): void {
  const [old] = dnsHosts.find(tx, value.host);
  if (old === undefined) dnsHosts.create(tx, newId(), value);
  else if (!deepEqual(old.value, value)) dnsHosts.update(tx, old.id, value);
}

export function hostStatus(view: View, host: string): DnsHost {
  const provider = providerFor(view, host)?.provider;
  const stored = hostIn(view, host, provider?.zone ?? '');
  const as = (status: string, error: string): DnsHost => ({ ...stored, status, error, sinceMs: 0 });
  if (!isManaged(view, host)) return as('unused', '');
  if (provider === undefined) return as('no-provider', NO_PROVIDER_CAUSE);
  return provider.held ? as('held', HELD_CAUSE) : stored;
}

/** Ordered by host. It includes the hosts that no route manages any more. */
export const hostStatuses = (view: View): DnsHost[] =>
  [...new Set([...managedHosts(view), ...dnsHosts.all(view).map(({ value }) => value.host)])]
    .toSorted()
    .map((host) => hostStatus(view, host));

/** Returns the zones that it changed (DNS7). */
export function holdProviders(tx: Transaction, newId: () => string, held: boolean): string[] {
  const changed = dnsProviders.all(tx).filter(({ provider }) => provider.held !== held);
  for (const { provider, credential } of changed) {
    const value = { provider: { ...provider, held }, credential, revision: newId() };
    dnsProviders.put(tx, newId, value, provider.zone);
  }
  return changed.map(({ provider }) => provider.zone).toSorted();
}
