/** The certificates that the cluster's routes need. */
import { ANY_ROUTE, labelledRoutes } from '../../../shared/model/routes/http-routes.ts';
import type { StoredCertificate } from '../../../shared/wire/gen/certificates.ts';
import type { Change } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { type Choice, choose } from './core/choice.ts';
import { managedCertificates, SECRET_PREFIX, userCertificates } from './stored.ts';
import { isProviderChange, providerFor } from '../dns/stored.ts';

/** For the hosts that are served over HTTPS, ordered by host. */
export function choicesIn(view: View, nowMs: number): Choice[] {
  const added = userCertificates.all(view);
  const routes = view.services
    .find('route', ANY_ROUTE)
    .flatMap(({ spec }) => labelledRoutes(spec.annotations.labels))
    .filter(({ tls }) => tls !== 'off');
  return Array.from(
    Map.groupBy(routes, ({ host }) => host),
    ([host, own]) =>
      choose(
        host,
        own.map(({ tls }) => tls),
        {
          added,
          managed: managedCertificates.get(view, host),
          hasDnsProvider: providerFor(view, host) !== undefined,
          nowMs,
        },
      ),
  )
    .flat()
    .toSorted((a, b) => (a.host < b.host ? -1 : 1));
}

/** Unique among the certificates: a user may name a certificate after a host. */
export const certificateKey = ({ source, name }: { source: string; name: string }): string =>
  `${source}/${name}`;

export const storedFor = (view: View, { source, name }: Choice): StoredCertificate | undefined =>
  (source === 'user' ? userCertificates : managedCertificates).get(view, name);

const hasRoutes = (labels: Readonly<Record<string, string>> = {}): boolean =>
  labelledRoutes(labels).length > 0;

export function affectsCertificates(change: Change): boolean {
  if (change.kind === 'secret')
    return (
      change.object.spec.annotations.name.startsWith(SECRET_PREFIX) || isProviderChange(change)
    );
  if (change.kind !== 'service') return change.kind === 'cluster';
  const old = change.action === 'update' ? change.old : undefined;
  return (
    hasRoutes(change.object.spec.annotations.labels) || hasRoutes(old?.spec.annotations.labels)
  );
}

/** The hosts of a service that was created, or whose spec was updated. */
export function deployedHosts(change: Change): string[] {
  if (change.kind !== 'service' || change.action === 'remove') return [];
  const { spec, specVersion } = change.object;
  if (change.action === 'update' && change.old.specVersion?.index === specVersion?.index) return [];
  return labelledRoutes(spec.annotations.labels).map(({ host }) => host);
}
