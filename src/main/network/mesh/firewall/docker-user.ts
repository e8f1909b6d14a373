/** Summarizes DOCKER-USER, or a forward chain in its place, and the input rules, so that a plan can judge ports that are not open yet (FWL3). Pure. */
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
import { conditionsOf, expression, option, rangesOf, valuesOf } from './listings.ts';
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
  / (?:! (?:-s|-i|--src-range) \S+|! --match-set \S+ src|! --(?:ct)?state (?!\S*NEW)\S+|--ctorigdst \S+|--ctdir ORIGINAL|-m (?:set|iprange))|(?<!!) --tcp-flags \S+ SYN(?!\S)| (?:iif|iifname|ip6? saddr) != (?:\{[^}]*\}|\S+)| ct original ip6? daddr (?:\{[^}]*\}|[^!\s]\S*)| (?:ct direction original|meta nfproto ipv[46])/g;
const NAMES_CLIENTS = / (?:--src-range|--match-set \S+ src|--mac-source|saddr @)/;

function portRanges(list: readonly string[] | undefined, isNegated = false): PortRange[] {
  if (list === undefined) return [];
  const ranges = rangesOf(list).toSorted(([a], [b]) => a - b);
  if (!isNegated) return ranges.map(([first, last]) => ({ first, last }));
  const starts = [0, ...ranges.map(([, last]) => last + 1)];
  return starts.map((first, at) => ({ first, last: Math.max(0, (ranges[at]?.[0] ?? 65_536) - 1) }));
}

type Context = {
  readonly filter: Filter;
  readonly ipv6: boolean;
  /** The chain that the report calls DOCKER-USER is in this filter. */
  readonly restriction: Filter;
  readonly containers: readonly Subnet[];
  /** Numbers the conditions, so that no client's address leaves the node. */
  readonly conditions: Map<string, number>;
};

/** A condition in both syntaxes. The pattern's group is a value, or a list of them. */
type Match = Readonly<Record<Statement['syntax'], RegExp>>;

const is = (iptables: string, nft: string): Match => ({
  iptables: option(iptables),
  nft: expression(nft),
});
const isNot = (iptables: string, nft: string): Match => ({
  iptables: new RegExp(` ! ${iptables} (\\S+)`),
  nft: expression(`${nft} !=`),
});

const MATCHES = {
  output: is('-o', 'oif(?:name)?'),
  otherOutput: isNot('-o', 'oif(?:name)?'),
  otherInput: isNot('-i', 'iif(?:name)?'),
  source: is('-s', 'ip6? saddr'),
  destination: is('-d', '(?<!original )ip6? daddr'),
  translated: { iptables: /(?<!!) --ctstate (DNAT)(?!\S)/, nft: / ct status (dnat)(?!\S)/ },
  otherPorts: isNot('--dports?', 'th dport'),
  originalPorts: is('--ctorigdstport', 'ct original proto-dst'),
  otherOriginalPorts: isNot('--ctorigdstport', 'ct original proto-dst'),
} satisfies Record<string, Match>;

/** An `inet` table of nftables has the rules of both families. */
const ONLY_IPV4 = / (?:ip |meta nfproto ipv4)/;
const ONLY_IPV6 = / (?:ip6 |meta nfproto ipv6)/;

const isAllBridges = (name: string): boolean => /^br-?[+*]$/.test(name);
const isBridge = (name: string): boolean =>
  isDockerBridge(name) || isAllBridges(name) || /^docker[+*]$/.test(name);

/** nft prints a single address without a length. Undefined for a range. */
const subnetOf = (text: string): Subnet | undefined =>
  parseSubnet(text.includes('/') ? text : `${text}/${text.includes(':') ? 128 : 32}`);

/** Undefined if the rule is not about connections from other hosts to a container or a port. */
function ruleOf(
  statement: Statement,
  context: Context,
  isOfDocker: boolean,
): FilterRule | undefined {
  const { filter, ipv6, containers, conditions } = context;
  const { syntax, action } = statement;
  if ((ipv6 ? ONLY_IPV4 : ONLY_IPV6).test(statement.text)) return undefined;
  let text = statement.text.replace(/ (tcp|udp)(?= dport != )/, ' meta l4proto $1 th');
  const take = ({ [syntax]: pattern }: Match): string[] | undefined => {
    const values = valuesOf(pattern, text);
    text = text.replace(pattern, '');
    return values;
  };
  const outputs = take(MATCHES.output);
  if (outputs?.some(isBridge) === false) return undefined;
  if (valuesOf(MATCHES.otherOutput[syntax], text)?.some(isAllBridges)) return undefined;
  if (take(MATCHES.otherInput)?.some((name) => isUplink(filter, name))) return undefined;
  const sources = valuesOf(MATCHES.source[syntax], text)?.map(subnetOf);
  if (sources?.every((it) => it && containers.some((subnet) => containsSubnet(subnet, it))))
    return undefined;
  const destinations = (isOfDocker ? take(MATCHES.destination) : undefined)
    ?.map(subnetOf)
    .filter((it) => !it || containers.some((subnet) => overlaps(subnet, it)));
  if (destinations?.length === 0) return undefined;
  // A rule that opens one container says nothing about the others.
  const isForOne = destinations?.every((it) => !it || it.prefix === (ipv6 ? 128 : 32));
  if (isForOne && ['accept', 'return'].includes(action)) return undefined;
  if (isOfDocker && / ct status !=? dnat(?!\S)/.test(text)) return undefined;
  const translated = take(MATCHES.translated);
  const otherPorts = portRanges(take(MATCHES.otherPorts), true);
  const originalPorts = [
    ...portRanges(take(MATCHES.otherOriginalPorts), true),
    ...portRanges(take(MATCHES.originalPorts)),
  ];
  const read = conditionsOf({ ...statement, text: text.replaceAll(ALWAYS, '') });
  if (read === undefined) return undefined;
  const { protocols = PROTOCOLS, ports, clients = [], rest } = read;
  const named = clients.some((name) => isUplink(filter, name)) ? [] : clients;
  const unnamed = rest.trim() === '' ? 'all' : 'unknown';
  return FilterRule.create({
    action,
    protocols,
    ports: ports?.map(([first, last]) => ({ first, last })) ?? otherPorts,
    originalPorts,
    onlyForwarded: (outputs ?? destinations ?? translated) !== undefined,
    clients: named.length > 0 || NAMES_CLIENTS.test(rest) ? 'named' : unnamed,
    condition: conditions.getOrInsert(`${named.join()} ${rest.trim()}`, conditions.size),
  });
}

/** The rules of a chain and of those that it calls. @param prefix makes the chains' names unique */
function rulesFrom(start: string, prefix: string, context: Context): FilterRule[] {
  const rules: FilterRule[] = [];
  const chains = new Set([start]);
  const { filter, restriction } = context;
  for (const chain of chains) {
    let bans = 0;
    for (const statement of filter.statements.get(chain) ?? []) {
      const { action, target = '' } = statement;
      const rule = ruleOf(statement, context, start === DOCKER_USER || filter.isForward === true);
      if (rule === undefined) continue;
      const isForAllPorts = rule.ports.length + rule.originalPorts.length === 0;
      if (action === 'drop' && rule.clients === 'named' && isForAllPorts && (bans += 1) > BANS_MAX)
        continue;
      const isShared = target === DOCKER_USER && filter === restriction && !filter.isForward;
      if (!isShared) chains.add(target);
      rules.push({ ...rule, chain: prefix + chain, target: isShared ? target : prefix + target });
    }
  }
  return rules;
}

/** A chain with a hook, followed by its policy. */
function baseRules(chain: string, context: Context): FilterRule[] {
  const { input, dropsByDefault, isForward = false } = context.filter;
  const always = FilterRule.create({ chain, protocols: PROTOCOLS, clients: 'all' });
  // Docker's own proxy serves the IPv6 clients of a network without IPv6, so a host need not forward them.
  const drops = dropsByDefault && !(isForward && context.ipv6);
  return [
    { ...always, action: 'jump', target: `${chain} ${input}` },
    { ...always, action: drops ? 'drop' : 'accept', onlyForwarded: isForward },
    ...rulesFrom(input, `${chain} `, context),
  ];
}

const isOfFamily = ({ table }: Filter, ipv6: boolean): boolean =>
  !table.startsWith(ipv6 ? 'ip ' : 'ip6 ');

/** One entry for each DOCKER-USER or forward chain that drops anything in an address family, so usually none. */
export function dockerUserRules(
  filters: readonly Filter[],
  { publish, routes }: Listeners,
  host: readonly HostAddress[],
): DockerUserRules[] {
  const bridges = host.filter(({ device }) => isDockerBridge(device)).map(({ cidr }) => cidr);
  const containers = [...DOCKER_POOLS, ...bridges].flatMap((cidr) => parseSubnet(cidr) ?? []);
  const perFamily = filters.flatMap((filter) =>
    [false, true].filter((ipv6) => isOfFamily(filter, ipv6)).map((ipv6) => ({ filter, ipv6 })),
  );
  return perFamily.flatMap(({ filter, ipv6 }) => {
    const conditions = new Map<string, number>();
    const context = { filter, ipv6, restriction: filter, containers, conditions };
    const rules = filter.isForward
      ? baseRules(DOCKER_USER, context)
      : rulesFrom(DOCKER_USER, '', context);
    if (rules.every(({ action }) => action !== 'drop')) return [];
    const own = host
      .filter(
        ({ device, address }) =>
          isUplink(filter, device) || isPublicListener(address) || isPublicIpv6(address),
      )
      .map(({ address }) => address);
    const hasFamily = (address: string): boolean => address.includes(':') === ipv6;
    const isReached = (address: string): boolean =>
      address === '::' || (hasFamily(address) && (isWildcard(address) || own.includes(address)));
    const wildcards = publish.some(isReached) ? ['', ...[ALL_IPV4].filter(hasFamily)] : [];
    const inputs = filters.filter((each) => !each.isForward && isOfFamily(each, ipv6));
    return {
      ipv6,
      legacy: filter.isLegacy === true,
      forwardChain: filter.isForward ? `${filter.table} ${filter.input}` : '',
      addresses: ['::', ...wildcards, ...own.filter(hasFamily)],
      routePorts: [
        ...new Set(routes.filter((each) => isReached(each.host)).map(({ port }) => port)),
      ],
      inputs: inputs.map((_, at) => `input ${at}`),
      rules: rules.concat(
        inputs.flatMap((each, at) => baseRules(`input ${at}`, { ...context, filter: each })),
      ),
    };
  });
}
