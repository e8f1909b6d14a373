/** Summarizes DOCKER-USER and the input rules, so that a plan can judge ports that are not open yet (FWL3). Pure. */
import {
  containsSubnet,
  overlaps,
  parseSubnet,
  type Subnet,
} from '../../../../shared/model/addresses.ts';
import { DOCKER_USER } from '../../../../shared/model/networks/docker-user.ts';
import { ALL_IPV4, isWildcard } from '../../../../shared/model/networks/port-options.ts';
import {
  isPublicIpv6,
  isPublicListener,
} from '../../../../shared/model/networks/public-addresses.ts';
import { isDockerBridge } from '../../../../shared/model/networks/tunnels.ts';
import {
  type DockerUserRules,
  FilterRule,
  type PortRange,
} from '../../../../shared/wire/gen/routes.ts';
import { PortConfigProtocol } from '../../../../shared/wire/gen/types.ts';
import { conditionsOf, rangesOf } from './listings.ts';
import { type Filter, isUplink, type Statement } from './rules.ts';

export type Listeners = {
  readonly publish: readonly string[];
  readonly routes: readonly { readonly host: string; readonly port: number }[];
};

export type HostAddress = {
  readonly device: string;
  readonly address: string;
  readonly cidr: string;
};

/** Where Docker's bridges get their subnets by default. */
const DOCKER_POOLS = ['172.16.0.0/12', 'fd00::/8'];
const PROTOCOLS = [PortConfigProtocol.TCP, PortConfigProtocol.UDP];
/** There can be thousands of bans in a chain, and a few show whether the input rules have them too. */
const BANS_MAX = 32;

/** Conditions that a new connection meets if no rule names its client. */
const ALWAYS =
  / (?:! (?:-s|-i|--src-range) \S+|! --match-set \S+ src|! --(?:ct)?state (?!\S*NEW)\S+|--ctorigdst \S+|--ctdir ORIGINAL|-m (?:set|iprange))|(?<!!) --tcp-flags \S+ SYN(?!\S)| (?:iif|iifname|ip6? saddr) != (?:\{[^}]*\}|\S+)/g;
const NAMES_CLIENTS = / (?:--src-range|--match-set \S+ src|--mac-source|saddr @)/;

function portRanges(list: string | undefined, isNegated = false): PortRange[] {
  if (list === undefined) return [];
  const ranges = rangesOf(list.split(',')).toSorted(([a], [b]) => a - b);
  if (!isNegated) return ranges.map(([first, last]) => ({ first, last }));
  const starts = [0, ...ranges.map(([, last]) => last + 1)];
  return starts.map((first, at) => ({ first, last: Math.max(0, (ranges[at]?.[0] ?? 65_536) - 1) }));
}

type Context = {
  readonly filter: Filter;
  readonly containers: readonly Subnet[];
  /** Numbers the conditions, so that no client's address leaves the node. */
  readonly conditions: Map<string, number>;
};

/** Undefined if the rule is not about connections from other hosts to a container or a port. */
function ruleOf(
  statement: Statement,
  context: Context,
  isOfDocker: boolean,
): FilterRule | undefined {
  const { filter, containers, conditions } = context;
  let { text } = statement;
  const take = (pattern: RegExp): string | undefined => {
    const value = pattern.exec(text)?.[1];
    text = text.replace(pattern, '');
    return value;
  };
  const output = take(/(?<!!) -o (\S+)/);
  if (output !== undefined && !isDockerBridge(output) && !/^(?:br-?|docker)\+$/.test(output))
    return undefined;
  if (isUplink(filter, take(/ ! -i (\S+)/) ?? '')) return undefined;
  const source = parseSubnet(/(?<!!) -s (\S+)/.exec(text)?.[1] ?? '');
  if (source && containers.some((subnet) => containsSubnet(subnet, source))) return undefined;
  const destination = isOfDocker ? parseSubnet(take(/(?<!!) -d (\S+)/) ?? '') : undefined;
  if (destination && !containers.some((subnet) => overlaps(subnet, destination))) return undefined;
  // A rule that opens one container says nothing about the others.
  if (destination?.prefix === 32 && ['accept', 'return'].includes(statement.action))
    return undefined;
  const translated = take(/(?<!!) --ctstate (DNAT)(?!\S)/);
  const otherPorts = portRanges(take(/ ! --dports? (\S+)/), true);
  const originalPorts = [
    ...portRanges(take(/ ! --ctorigdstport (\S+)/), true),
    ...portRanges(take(/ --ctorigdstport (\S+)/)),
  ];
  const read = conditionsOf({ ...statement, text: text.replaceAll(ALWAYS, '') });
  if (read === undefined) return undefined;
  const { protocols = PROTOCOLS, ports, clients = [], rest } = read;
  const named = clients.some((name) => isUplink(filter, name)) ? [] : clients;
  const unnamed = rest.trim() === '' ? 'all' : 'unknown';
  return FilterRule.create({
    action: statement.action,
    protocols,
    ports: ports?.map(([first, last]) => ({ first, last })) ?? otherPorts,
    originalPorts,
    onlyForwarded: (output ?? destination ?? translated) !== undefined,
    clients: named.length > 0 || NAMES_CLIENTS.test(rest) ? 'named' : unnamed,
    condition: conditions.getOrInsert(`${named.join()} ${rest.trim()}`, conditions.size),
  });
}

/** The rules of a chain and of those that it calls. @param prefix makes the chains' names unique */
function rulesFrom(start: string, prefix: string, context: Context): FilterRule[] {
  const rules: FilterRule[] = [];
  const chains = new Set([start]);
  for (const chain of chains) {
    let bans = 0;
    for (const statement of context.filter.statements.get(chain) ?? []) {
      const { action, target = '' } = statement;
      const rule = ruleOf(statement, context, start === DOCKER_USER);
      if (rule === undefined) continue;
      const isForAllPorts = rule.ports.length + rule.originalPorts.length === 0;
      if (action === 'drop' && rule.clients === 'named' && isForAllPorts && (bans += 1) > BANS_MAX)
        continue;
      const isShared = target === DOCKER_USER;
      if (!isShared) chains.add(target);
      rules.push({ ...rule, chain: prefix + chain, target: isShared ? target : prefix + target });
    }
  }
  return rules;
}

/** An input chain that ends with its policy. */
function inputRules(chain: string, context: Context): FilterRule[] {
  const { input, dropsByDefault } = context.filter;
  const always = FilterRule.create({ chain, protocols: PROTOCOLS, clients: 'all' });
  return [
    { ...always, action: 'jump', target: `${chain} ${input}` },
    { ...always, action: dropsByDefault ? 'drop' : 'accept' },
    ...rulesFrom(input, `${chain} `, context),
  ];
}

/** One entry for each DOCKER-USER that drops anything, so usually none. */
export function dockerUserRules(
  filters: readonly Filter[],
  { publish, routes }: Listeners,
  host: readonly HostAddress[],
): DockerUserRules[] {
  const bridges = host.filter(({ device }) => isDockerBridge(device)).map(({ cidr }) => cidr);
  const containers = [...DOCKER_POOLS, ...bridges].flatMap((cidr) => parseSubnet(cidr) ?? []);
  return filters.flatMap((filter) => {
    const context = { filter, containers, conditions: new Map<string, number>() };
    const rules = rulesFrom(DOCKER_USER, '', context);
    if (rules.every(({ action }) => action !== 'drop')) return [];
    const ipv6 = filter.table.startsWith('ip6 ');
    const own = host
      .filter(
        ({ device, address }) =>
          isUplink(filter, device) || isPublicListener(address) || isPublicIpv6(address),
      )
      .map(({ address }) => address);
    const isOfFamily = (address: string): boolean => address.includes(':') === ipv6;
    const isReached = (address: string): boolean =>
      address === '::' || (isOfFamily(address) && (isWildcard(address) || own.includes(address)));
    const wildcards = publish.some(isReached) ? ['', ...[ALL_IPV4].filter(isOfFamily)] : [];
    const inputs = filters.filter(({ table }) => !table.startsWith(ipv6 ? 'ip ' : 'ip6 '));
    return {
      ipv6,
      legacy: filter.isLegacy === true,
      addresses: ['::', ...wildcards, ...own.filter(isOfFamily)],
      routePorts: [
        ...new Set(routes.filter((each) => isReached(each.host)).map(({ port }) => port)),
      ],
      inputs: inputs.map((_, at) => `input ${at}`),
      rules: rules.concat(
        inputs.flatMap((each, at) => inputRules(`input ${at}`, { ...context, filter: each })),
      ),
    };
  });
}
