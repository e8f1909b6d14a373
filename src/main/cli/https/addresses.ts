/** The URLs of services' routes, which a deploy prints at its end. */
import {
  listCertificates,
  settledCertificates,
} from '../../../shared/client/routes/certificates.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { routesAmong, schemeOf, urlOf } from '../../../shared/client/routes/http-routes.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { CertificateStatus } from '../../../shared/wire/gen/certificates.ts';
import type { EdgeListener } from '../../../shared/wire/gen/edge.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { withStatus } from '../brief-terminal.ts';
import { namesText } from '../present/plan.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { singleLine } from '../terminal/terminal-text.ts';
import { unreachableTaskWarnings } from './engine-tasks.ts';
import { recordFailures } from '../dns/wait.ts';

const CERTIFICATE_WAIT_MS = 90_000;
const LISTENER_WAIT_MS = 10_000;

export type RouteAddresses = {
  readonly links: readonly (readonly [service: string, url: string])[];
  /** Lines for standard error. */
  readonly notes: string;
};

/** The first route of a cluster starts the proxies, which then report their ports. */
export async function listenersOf(
  { edge, clock }: Cluster,
  waitMs: number,
): Promise<readonly EdgeListener[]> {
  const startMs = clock.nowMs();
  for (;;) {
    const listeners = (await edge.ListEntryNodes({})).nodes.flatMap((node) => node.listeners);
    // When one node cannot open its ports, another may still be about to report.
    const limitMs = listeners.length === 0 ? waitMs : waitMs / 5;
    if (listeners.some(({ error }) => error === '') || clock.nowMs() - startMs >= limitMs)
      return listeners;
    await clock.sleep(100);
  }
}

function certificateWarning(
  status: CertificateStatus,
  hosts: ReadonlySet<string>,
  nowMs: number,
): string[] {
  const { source, notAfterMs, error } = status;
  if (notAfterMs > nowMs && (source !== 'user' || error === '')) return [];
  const host = status.hosts.filter((each) => hosts.has(each)).join(', ');
  const cause = error || (notAfterMs === 0 ? 'it is being ordered' : 'it has expired');
  const fix =
    source === 'user' ? 'Add one with "skein cert add"' : 'Skein keeps trying; see "skein cert ls"';
  const other =
    source === 'user' && status.name.startsWith('*.') ? ', or run "skein dns provider create"' : '';
  return [`Warning: ${host} has no valid certificate yet: ${cause}. ${fix}${other}`];
}

function listenerWarning(scheme: string, listeners: readonly EdgeListener[]): string[] {
  const own = listeners.filter((each) => each.scheme === scheme);
  if (own.some(({ error }) => error === '')) return [];
  const cause = own[0]?.error ?? 'check --listen-http, --listen-https and --entry-nodes';
  return [`Warning: no node listens for ${scheme.toUpperCase()}: ${cause}`];
}

/**
 * Unless the command is detached, it waits for the first attempt at each missing certificate. With `isRepeat`, it
 * leaves out the note that an earlier deploy of these routes has printed.
 */
export async function routeAddresses(
  cluster: Cluster,
  services: readonly Service[],
  {
    detach,
    quiet,
    isRepeat = false,
  }: { readonly detach: boolean; readonly quiet: boolean; readonly isRepeat?: boolean },
  terminal: Terminal,
): Promise<RouteAddresses> {
  const routes = routesAmong(services);
  if (routes.length === 0) return { links: [], notes: '' };
  const listeners = await unless(
    Code.UNIMPLEMENTED,
    listenersOf(cluster, detach ? 0 : LISTENER_WAIT_MS),
  );
  const links = routes.map(
    ({ service, route }) => [service.spec.annotations.name, urlOf(route, listeners ?? [])] as const,
  );
  if (listeners === undefined)
    return { links, notes: 'Warning: the leader does not support routes; upgrade all managers\n' };
  const hosts = new Set(
    routes.filter(({ route }) => route.tls !== 'off').map(({ route }) => route.host),
  );
  const isOurs = (status: CertificateStatus): boolean =>
    status.hosts.some((host) => hosts.has(host));
  const isMissing = (status: CertificateStatus): boolean =>
    isOurs(status) && status.notAfterMs === 0;
  const first = (await listCertificates(cluster)).filter((each) => isMissing(each) && each.pending);
  if (!detach && first.length > 0) {
    if (!quiet)
      terminal.err(`Waiting for the certificate of ${namesText(first.map(({ name }) => name))}\n`);
    await withStatus(terminal, 'Waiting for the certificate', () =>
      settledCertificates(cluster, isMissing, CERTIFICATE_WAIT_MS),
    );
  }
  const certificates = (await listCertificates(cluster)).filter(isOurs);
  const schemes = detach ? [] : [...new Set(routes.map(({ route }) => schemeOf(route)))];
  const managed = routes.flatMap(({ route }) => (route.dns === undefined ? [] : route.host));
  const lines = [
    ...(await recordFailures(cluster, managed, detach)).map((text) => `Warning: ${text}`),
    ...schemes.flatMap((scheme) => listenerWarning(scheme, listeners)),
    ...(detach ? [] : await unreachableTaskWarnings(cluster, services)),
    ...certificates.flatMap((each) => certificateWarning(each, hosts, cluster.clock.nowMs())),
    ...(!quiet && !isRepeat && certificates.some(({ source }) => source === 'local')
      ? [
          'Local names have certificates of the cluster\'s local CA; "skein cert root" prints its root',
        ]
      : []),
  ];
  return { links, notes: lines.map((line) => `${singleLine(line)}\n`).join('') };
}

/** Prints each URL once, on standard output. */
export async function printRouteAddresses(
  cluster: Cluster,
  serviceIds: readonly string[],
  flags: Parameters<typeof routeAddresses>[2],
  terminal: Terminal,
): Promise<void> {
  const ids = new Set(serviceIds);
  const services = (await cluster.control.ListServices({})).services.filter(({ id }) =>
    ids.has(id),
  );
  const { links, notes } = await routeAddresses(cluster, services, flags, terminal);
  if (notes !== '') terminal.err(notes);
  for (const url of new Set(links.map(([, each]) => each))) terminal.out(`${url}\n`);
}
