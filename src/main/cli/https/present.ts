/** Routes and certificates in tables and as JSON. */
import type { ServiceRoute } from '../../../shared/client/routes/http-routes.ts';
import { routeName } from '../../../shared/model/routes/http-routes.ts';
import { routeText } from '../../../shared/model/routes/route-syntax.ts';
import type { Json } from '../../../shared/spec/message-json.ts';
import type { CertificateStatus } from '../../../shared/wire/gen/certificates.ts';
import { daysText } from '../present/age.ts';
import type { Column } from '../present/table.ts';

const timeJson = (ms: number): Json => (ms === 0 ? null : new Date(ms).toISOString());

function relative(ms: number, nowMs: number): string {
  if (ms === 0) return '';
  const span = daysText(Math.abs(ms - nowMs));
  return ms > nowMs ? `in ${span}` : `${span} ago`;
}

export function certificateState(status: CertificateStatus, nowMs: number): string {
  const { hosts, notAfterMs, error } = status;
  if (notAfterMs === 0) return error === '' && hosts.length > 0 ? 'pending' : 'missing';
  if (notAfterMs <= nowMs) return 'expired';
  if (status.notBeforeMs > nowMs) return 'not-yet-valid';
  return hosts.length === 0 ? 'unused' : 'valid';
}

function statusText(status: CertificateStatus, nowMs: number): string {
  const state = certificateState(status, nowMs);
  if (status.removeAtMs > nowMs) return `${state}; removed ${relative(status.removeAtMs, nowMs)}`;
  return status.error === '' ? state : `${state}: ${status.error}`;
}

export const certificateColumns = (nowMs: number): readonly Column<CertificateStatus>[] => [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'SOURCE', cell: ({ source }) => source },
  { title: 'HOSTS', cell: ({ names }) => names.join(',') },
  { title: 'EXPIRES', cell: ({ notAfterMs }) => relative(notAfterMs, nowMs) },
  {
    title: 'NEXT ATTEMPT',
    cell: (each) => (each.pending ? 'now' : relative(each.nextAttemptMs, nowMs)),
  },
  { title: 'STATUS', cell: (status) => statusText(status, nowMs) },
];

export const certificateJson = (status: CertificateStatus, nowMs: number): Json => ({
  name: status.name,
  source: status.source,
  state: certificateState(status, nowMs),
  names: status.names,
  usedBy: status.hosts,
  issuer: status.issuer || null,
  notBefore: timeJson(status.notBeforeMs),
  notAfter: timeJson(status.notAfterMs),
  pending: status.pending,
  nextAttempt: timeJson(status.nextAttemptMs),
  error: status.error || null,
  failingSince: timeJson(status.failingSinceMs),
  removeAt: timeJson(status.removeAtMs),
});

export const weightText = ({ route, share }: ServiceRoute): string =>
  route.weight === undefined ? '' : `${route.weight} (${Number((share * 100).toFixed(1))}%)`;

export type RouteRow = ServiceRoute & {
  readonly url: string;
  readonly isInMaintenance: boolean;
  readonly certificate: CertificateStatus | undefined;
};

const accessText = ({ route, isInMaintenance }: RouteRow): string =>
  [
    isInMaintenance && 'maintenance',
    route.allow !== undefined && 'allow',
    route.authBasic !== undefined && 'basic auth',
    route.authForward !== undefined && 'forward auth',
  ]
    .filter((text) => text !== false)
    .join(', ');

export const routeColumns = (nowMs: number): readonly Column<RouteRow>[] => [
  { title: 'URL', cell: ({ url }) => url },
  { title: 'SERVICE', cell: ({ service }) => service.spec.annotations.name },
  {
    title: 'TARGET',
    cell: ({ route }) =>
      route.redirect === '' ? `port ${route.port}` : `redirect to ${route.redirect}`,
  },
  { title: 'WEIGHT', cell: weightText },
  {
    title: 'CERTIFICATE',
    cell: ({ certificate }) =>
      certificate === undefined
        ? ''
        : `${certificateState(certificate, nowMs)} (${certificate.source})`,
  },
  { title: 'ACCESS', cell: accessText },
];

export const routeJson = (
  { service, route, share, url, certificate, isInMaintenance }: RouteRow,
  nowMs: number,
): Json => ({
  name: routeName(route),
  url,
  service: service.spec.annotations.name,
  serviceId: service.id,
  host: route.host,
  path: route.path,
  port: route.port || null,
  tls: route.tls,
  redirect: route.redirect || null,
  weight: route.weight ?? null,
  share,
  maintenance: isInMaintenance,
  definition: routeText(route),
  certificate: certificate?.name ?? null,
  certificateState: certificate === undefined ? null : certificateState(certificate, nowMs),
});
