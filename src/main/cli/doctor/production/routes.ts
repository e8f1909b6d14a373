/** Whether visitors still reach a route after the loss of an entry node. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { isLocalHost, labelledRoutes } from '../../../../shared/model/routes/http-routes.ts';
import { entryNodeTest, trustedProxiesOf } from '../../../../shared/model/routes/https-settings.ts';
import { isOnlyDrained } from '../../../../shared/model/nodes/node-status.ts';
import { publicAddresses } from '../../../../shared/model/networks/public-addresses.ts';
import {
  isAddressHost,
  type Route,
  routeText,
} from '../../../../shared/model/routes/route-syntax.ts';
import { withoutPrivateValues } from '../../../../shared/model/routes/route-options.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { Facts } from './facts.ts';
import { ADD_NODE, type Finding, type Fix, type Verdict } from './finding.ts';

const ADD_PROVIDER = 'skein dns provider create cloudflare --zone ZONE --token-file FILE';
const SET_ADDRESS = 'skein node update NODE --public-addr IP';

function entryFix({ hosts, spec }: Facts, host: string): Fix {
  const others = hosts.nodes.filter(
    (node) => hosts.isUp(node.id) && !isEngineNode(node) && !hosts.isOn(node.id, host),
  );
  if (others.length === 0) return { commands: [ADD_NODE] };
  if (spec === undefined || others.some(entryNodeTest(spec)))
    return {
      advice:
        'Give another node open HTTP and HTTPS listeners; see its --listen-http, and "skein problems"',
    };
  return {
    advice:
      "Make another node match the cluster's --entry-nodes, or let all nodes serve routes and hold their keys",
    commands: [skeinCommand('cluster', 'update', '--entry-nodes', '')],
  };
}

const staleText = (name: string): string => `DNS keeps sending visitors of ${name} to that host`;

function ofUnmanaged({ dnsProviders }: Facts, { spec }: Service, route: Route): Verdict {
  const { host: name } = route;
  const hasProvider = dnsProviders.some(({ zone }) => `.${name}`.endsWith(`.${zone}`));
  const managed = routeText({ ...route, dns: 'managed' });
  // The command would repeat the route's headers, which can hold a password (VAL2).
  const isPrivate = withoutPrivateValues(managed) !== managed;
  return {
    code: 'dns',
    severity: 'risk',
    text: `${staleText(name)}, unless a load balancer is in front`,
    advice: `${isPrivate ? 'Add dns=managed to the route, and let' : 'Let'} Skein replace its address records${hasProvider ? '' : '; the other providers are rfc2136 and command'}`,
    commands: [
      ...(hasProvider ? [] : [ADD_PROVIDER]),
      ...(isPrivate
        ? []
        : [skeinCommand('service', 'update', '--route-add', managed, spec.annotations.name)]),
      skeinCommand('dns', 'adopt', name),
    ],
    compose: `x-skein: { routes: [{ host: ${JSON.stringify(name)}, dns: managed }] }`,
  };
}

function ofManaged(
  { hosts, dnsHosts, dnsProviders }: Facts,
  name: string,
  entries: readonly Node[],
): Verdict & Partial<Pick<Finding, 'hosts'>> {
  const { status = 'pending', error, zone } = dnsHosts.find(({ host }) => host === name) ?? {};
  const stale = (cause: string): Verdict => ({
    code: 'dns',
    severity: 'outage',
    text: `${staleText(name)}: ${cause}`,
  });
  if (status !== 'ok')
    return {
      ...stale(`its records are not up to date (${error || status})`),
      advice: 'If that lasts, "skein problems" has the fix',
    };
  const listed = hosts.of(
    entries
      .filter(
        (node) => !isOnlyDrained(node) && Object.values(publicAddresses(node)).flat().length > 0,
      )
      .map(({ id }) => id),
  );
  if (listed.length < 2)
    return {
      ...stale('the other entry nodes are drained, or have no public address'),
      hosts: listed,
      commands: [SET_ADDRESS],
    };
  const vital = listed.filter((host) => !hosts.keepsQuorumWithout(host));
  if (vital.length > 0)
    return {
      ...stale('records do not change without a quorum'),
      hosts: vital,
      advice: 'Fix the finding about the managers',
    };
  const ttl = dnsProviders.find((each) => each.zone === zone)?.ttlSeconds;
  const text = `its address is removed from ${name}; visitors may try it for another ${ttl} seconds`;
  return { code: 'dns', severity: 'note', hosts: listed, text };
}

export function* ofRoutes(facts: Facts): Iterable<Finding> {
  const { services, spec, entryNodes } = facts;
  const open = entryNodes
    .filter(({ listeners }) => listeners.length > 0 && listeners.every(({ error }) => error === ''))
    .map(({ nodeId }) => nodeId);
  const entries = facts.hosts.nodes.filter(({ id }) => open.includes(id));
  const hosts = facts.hosts.of(open);
  const isBalanced = spec !== undefined && trustedProxiesOf(spec).length > 0;
  const routes = services.flatMap((service) =>
    labelledRoutes(service.spec.annotations.labels).map((route) => ({ service, route })),
  );
  const managed = new Set(
    routes.flatMap(({ route }) => (route.dns === 'managed' ? route.host : [])),
  );
  const byStack = new Map(
    routes.map((each) => [`${stackOf(each.service)} ${each.route.host}`, each]),
  );
  for (const { service, route } of byStack.values()) {
    const { host: name } = route;
    const base = { kind: 'route', name, stack: stackOf(service) ?? '', hosts } as const;
    if (hosts.length < 2) {
      const text = `no entry node serves ${name}`;
      yield {
        ...base,
        code: 'entry-nodes',
        severity: 'outage',
        text,
        ...entryFix(facts, hosts[0] ?? ''),
      };
    } else if (managed.has(name)) yield { ...base, ...ofManaged(facts, name, entries) };
    else if (!isBalanced && !isLocalHost(name) && !isAddressHost(name))
      yield { ...base, ...ofUnmanaged(facts, service, route) };
  }
}
