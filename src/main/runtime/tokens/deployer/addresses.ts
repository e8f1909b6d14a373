/** The routes and published ports that a deployer may use. */
import { coversHost, labelledRoutes } from '../../../../shared/model/routes/http-routes.ts';
import {
  addressesOf,
  portOptionsOf,
  protocolWord,
} from '../../../../shared/model/networks/port-options.ts';
import { isHostOfPreview } from '../../../../shared/model/previews.ts';
import { authTarget } from '../../../../shared/model/routes/route-options.ts';
import { parseRoute, type Route } from '../../../../shared/model/routes/route-syntax.ts';
import { ofStack } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import type { PortConfig } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { type Checking, type Finding, unlessAllowed } from './finding.ts';
import { dnsHosts, isManaged } from '../../../network/dns/stored.ts';

export const hostsOf = (services: readonly Pick<Service, 'spec'>[]): readonly string[] =>
  services.flatMap(({ spec }) => labelledRoutes(spec.annotations.labels)).map(({ host }) => host);

const portText = ({ publishedPort, protocol }: PortConfig): string =>
  `:${publishedPort}/${protocolWord(protocol)}`;

/** `:8080/tcp`, or one `ADDRESS:8080/tcp` for each address that the port is limited to. */
function listenersOf({ annotations }: ServiceSpec, port: PortConfig): readonly string[] {
  const addresses = addressesOf(portOptionsOf(annotations.labels, port));
  return (addresses.length === 0 ? [''] : addresses).map((address) => address + portText(port));
}

const portsOf = (services: readonly Service[]): readonly string[] =>
  services.flatMap(({ spec }) =>
    (spec.endpoint?.ports ?? [])
      .filter(({ publishedPort }) => publishedPort !== 0)
      .flatMap((port) => listenersOf(spec, port)),
  );

/** In the form of a token's `hosts`. */
export function addressesOfStack(view: View, stack: string): readonly string[] {
  const services = ofStack(stack, [...view.services.all()]);
  return [...hostsOf(services), ...portsOf(services)];
}

export function portFindings(
  ports: readonly PortConfig[],
  { own, spec }: Checking,
): readonly Finding[] {
  const allowed = new Set([...own.token.hosts, ...portsOf(own.services)]);
  return ports.flatMap((port) =>
    listenersOf(spec, port).flatMap((listener) =>
      unlessAllowed(
        allowed.has(listener) || allowed.has(portText(port)),
        `the published port ${listener}${own.isPreview ? '' : ' (see --hosts)'}`,
        port,
      ),
    ),
  );
}

function hostFindings(route: Route, { own }: Checking): readonly Finding[] {
  const { host } = route;
  const { stack } = own.token;
  if (own.isPreview && !isHostOfPreview(host, stack))
    return [
      { text: `the host name ${host}, which is neither ${stack}.DOMAIN nor NAME--${stack}.DOMAIN` },
    ];
  const names = [...hostsOf(own.services), ...own.token.hosts];
  // A longer path, a weight or a more exact name would take the other service's requests, and some options
  // apply to a whole host.
  const isTaken = hostsOf(own.others).some((other) =>
    names.includes(host) ? other === host : coversHost(other, host),
  );
  if (isTaken)
    return [
      {
        text: `the host name ${host} of another stack`,
        value: { ...route, port: 0, authBasic: '' },
      },
    ];
  const isAllowed = own.isAdmins || names.some((name) => coversHost(name, host));
  return unlessAllowed(isAllowed, `the host name ${host} (see --hosts)`);
}

/** A new option of routes does not compile until it is here. */
const OPTIONS: Readonly<
  Record<keyof Route, 'allowed' | ((route: Route, checking: Checking) => readonly Finding[])>
> = {
  host: hostFindings,
  authBasic: ({ authBasic }, { own }) =>
    unlessAllowed(
      authBasic === undefined || own.mayName('secret', authBasic),
      `the secret ${authBasic}`,
    ),
  // Entry nodes request the URL from their host's network, and pass its response to the client.
  authForward: ({ authForward, authHeaders }, { own }) => {
    if (authForward === undefined) return [];
    const { service } = authTarget(authForward);
    return unlessAllowed(
      service !== undefined && own.mayName('service', service),
      `forward authentication at ${authForward}`,
      authHeaders,
    );
  },
  // Records outlive their routes, and a new name may mean something to mail or other services of the zone (DNS9).
  dns: ({ dns, host }, { own: { view } }) =>
    unlessAllowed(
      dns === undefined || isManaged(view, host) || dnsHosts.find(view, host).length > 0,
      `the DNS records of ${host}`,
    ),
  path: 'allowed',
  port: 'allowed',
  tls: 'allowed',
  stripPath: 'allowed',
  keepPath: 'allowed',
  maxBodyBytes: 'allowed',
  timeoutMs: 'allowed',
  protocol: 'allowed',
  redirect: 'allowed',
  weight: 'allowed',
  authHeaders: 'allowed',
  allow: 'allowed',
  headers: 'allowed',
  compress: 'allowed',
  sticky: 'allowed',
  http2: 'allowed',
};

export function routeFindings(text: string, checking: Checking): readonly Finding[] {
  const route = parseRoute(text);
  // A newer leader might understand it.
  if (typeof route === 'string') return [{ text: `an invalid route (${route})`, value: text }];
  return Object.values(OPTIONS).flatMap((check) =>
    check === 'allowed' ? [] : check(route, checking),
  );
}
