/** What makes services an application: their addresses with certificates, and the releases of their stacks. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { commitText, listReleases } from '../../../shared/client/releases.ts';
import { urlOf } from '../../../shared/client/routes/http-routes.ts';
import type { AddressRow, ReleaseRow } from '../../../shared/console/views.ts';
import { routesOf } from '../../../shared/model/routes/http-routes.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { CertificateStatus } from '../../../shared/wire/gen/certificates.ts';
import type { EdgeListener } from '../../../shared/wire/gen/edge.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import { clipped, timeOf } from './rows.ts';
import type { ViewContext } from './shared-view.ts';
import { SideData } from './side-data.ts';

type Sites = {
  readonly certificates: ReadonlyMap<string, CertificateStatus>;
  readonly listeners: readonly EdgeListener[];
};

async function sitesOf(cluster: Cluster, signal: AbortSignal): Promise<Sites> {
  const [{ certificates }, { nodes }] = await Promise.all([
    cluster.certificates.ListCertificates({}, { signal }),
    cluster.edge.ListEntryNodes({}, { signal }),
  ]);
  return {
    certificates: new Map(
      certificates.flatMap((each) => each.hosts.map((host) => [host, each] as const)),
    ),
    listeners: nodes.flatMap((node) => node.listeners),
  };
}

async function releasesOf(cluster: Cluster, stacks: Iterable<string>): Promise<Release[]> {
  const releases: Release[] = [];
  for (const stack of stacks) releases.push(...(await listReleases(cluster, stack)));
  return releases;
}

const NO_DETAILS = { issuer: '', expiresAt: null, error: '' } as const;

export function certificateRow(
  status: CertificateStatus | undefined,
  nowMs: number,
): AddressRow['certificate'] {
  if (status === undefined) return { ...NO_DETAILS, state: 'unknown' };
  const { source, issuer, notBeforeMs, notAfterMs, error } = status;
  const details = { issuer: clipped(issuer), expiresAt: notAfterMs || null, error: clipped(error) };
  if (notAfterMs === 0 && error === '') return { ...details, state: 'pending' };
  // An added certificate is never renewed, so its error says that it does not fit the route.
  const isValid = notBeforeMs <= nowMs && nowMs < notAfterMs && (source !== 'user' || error === '');
  if (!isValid) return { ...details, state: 'invalid' };
  return { ...details, state: error === '' ? 'valid' : 'failing' };
}

export const releaseRow = (release: Release): ReleaseRow => ({
  stack: release.stack,
  number: release.number,
  time: timeOf(release.time),
  author: release.author,
  commit: commitText(release),
  message: release.message,
  changed: release.changed,
  restores: release.restores,
  outcome: release.outcome,
  isUndone: release.undone,
  ...(release.upgrades.length > 0 && { upgrades: release.upgrades }),
  error: clipped(release.error),
  isCurrent: release.current,
  isRestorable: release.restorable && !release.expired,
  isBroken:
    ['failed', 'interrupted'].includes(release.outcome) && (release.undone || !release.blameless),
});

export class Application {
  readonly #sites: SideData<Sites>;
  readonly #releases: SideData<readonly Release[]>;

  /** @param intervalMs the least time between two reads */
  constructor(context: ViewContext, intervalMs: number) {
    this.#sites = new SideData(context, 'certificates', intervalMs);
    this.#releases = new SideData(context, 'releases', intervalMs);
  }

  /** By stack, newest first. */
  get releases(): readonly Release[] | undefined {
    return this.#releases.value;
  }

  get notes(): readonly string[] {
    return [...this.#sites.notes, ...this.#releases.notes];
  }

  /** Resolves when the releases are read. @param stack one whose releases are read even if it has no services */
  refresh(cluster: Cluster, services: readonly Service[], stack?: string): Promise<void> {
    const stacks = stack === undefined ? services.flatMap((each) => stackOf(each) || []) : [stack];
    if (services.some(({ spec }) => routesOf(spec.annotations.labels).length > 0)) {
      void this.#sites.refresh((signal) => sitesOf(cluster, signal));
    }
    return this.#releases.refresh(() => releasesOf(cluster, new Set(stacks)));
  }

  /** For `serviceRow`. */
  of(service: Service): { addresses: AddressRow[]; releases: readonly Release[] } {
    const addresses = routesOf(service.spec.annotations.labels).map((route): AddressRow => ({
      url: urlOf(route, this.#sites.last?.listeners ?? []),
      host: route.host,
      redirect: route.redirect,
      certificate:
        route.tls === 'off'
          ? { ...NO_DETAILS, state: 'none' }
          : certificateRow(this.#sites.value?.certificates.get(route.host), Date.now()),
    }));
    const own = stackOf(service);
    return { addresses, releases: this.releases?.filter(({ stack }) => stack === own) ?? [] };
  }
}
