/** Parses the output of `iptables-save` and `nft list table`. What is not understood may let a client in (FWL4). Pure. */
import { isDockerBridge } from '../../../../shared/model/networks/tunnels.ts';
import { PortConfigProtocol } from '../../../../shared/wire/gen/types.ts';
import type { Filter, Rule, Statement } from './rules.ts';

/** `never`: no new connection from another host meets the condition. Undefined: some may. */
type Meaning = Pick<Rule, 'protocols' | 'ports' | 'clients'> | 'never' | undefined;
/** The pattern's group is a value, or a list of them. */
type Condition = readonly [RegExp, (values: readonly string[]) => Meaning];

function protocols(names: readonly string[]): Meaning {
  const tcp = names.includes('tcp') || names.includes('6') ? [PortConfigProtocol.TCP] : [];
  const udp = names.includes('udp') || names.includes('17') ? [PortConfigProtocol.UDP] : [];
  return { protocols: [...tcp, ...udp] };
}

export const rangesOf = (ranges: readonly string[]): NonNullable<Rule['ports']> =>
  ranges
    .map((range) => range.split(/[-:]/).map(Number))
    .map(([first = 0, last = first]) => [first, last]);

const ports = (ranges: readonly string[]): Meaning =>
  ranges.every((range) => /^\d+(?:[-:]\d+)?$/.test(range))
    ? { ports: rangesOf(ranges) }
    : undefined;

const states = (names: readonly string[]): Meaning =>
  names.some((name) => name.toLowerCase() === 'new') ? {} : 'never';

const devices = (names: readonly string[]): Meaning =>
  names.every((name) => /^(?:lo|br-[*+])$/.test(name) || isDockerBridge(name))
    ? 'never'
    : undefined;

const addresses = (subnets: readonly string[]): Meaning =>
  subnets.every((subnet) => /^(?:127\.|224\.|::1(?:\/128)?$)/.test(subnet)) ? 'never' : undefined;

const interfaces = (names: readonly string[]): Meaning => ({ clients: names });

const sources = (subnets: readonly string[]): Meaning =>
  subnets.some((subnet) => subnet.endsWith('/0'))
    ? undefined
    : { clients: subnets.map((subnet) => subnet.replace(/(?<=\.\d+)\/32$|\/128$/, '')) };

export const option = (name: string): RegExp => new RegExp(`(?<!!) (?:${name}) (\\S+)`);

const IPTABLES: readonly Condition[] = [
  [option('-p'), protocols],
  [option('--dports?'), ports],
  [option('--ctstate|--state'), states],
  [option('-i'), devices],
  [option('-s|-d'), addresses],
  [option('-i'), interfaces],
  [option('-s'), sources],
];

/** Matches no comparison, concatenation or named set. */
export const expression = (name: string): RegExp =>
  new RegExp(`(?<! \\.) (?:${name}) (\\{[^}]*\\}|[\\w":]\\S*)(?!\\S| [./] )`);

const NFT: readonly Condition[] = [
  [expression('meta l4proto|ip protocol|ip6 nexthdr'), protocols],
  [/ (tcp|udp|sctp|icmp|icmpv6|igmp)(?= [ds]port | type | code | flags )/, protocols],
  [expression('(?:th )?dport'), ports],
  [expression('ct state'), states],
  [/ ct status (dnat)(?!\S)/, () => 'never'],
  [expression('iif|iifname'), devices],
  [expression('ip6? [sd]addr'), addresses],
  [expression('iif|iifname'), interfaces],
  [expression('ip6? saddr'), sources],
];

/** The pattern's group, as a list. */
export const valuesOf = (pattern: RegExp, text: string): string[] | undefined =>
  pattern.exec(text)?.[1]?.match(/[^\s{},"]+/g) ?? undefined;

/** Skein's rules let only containers in. */
const OWN_RULE = /comment "skein: /;

/** `rest` is the text that is not understood. */
type Conditions = Pick<Rule, 'protocols' | 'ports' | 'clients'> & { readonly rest: string };

/** Undefined if no new connection from another host meets them. */
export function conditionsOf({ text, syntax }: Statement): Conditions | undefined {
  let read: Conditions = { rest: text };
  for (const [pattern, meaningOf] of syntax === 'nft' ? NFT : IPTABLES) {
    const { rest } = read;
    const values = valuesOf(pattern, rest);
    const meaning = values ? meaningOf(values) : undefined;
    if (meaning === 'never') return undefined;
    if (meaning !== undefined) read = { ...read, ...meaning, rest: rest.replace(pattern, '') };
  }
  return read;
}

function ruleOf(statement: Statement): Rule[] {
  const { action, target = '' } = statement;
  const read = conditionsOf(statement);
  if (read === undefined) return [];
  const { rest, ...conditions } = read;
  let rule: Omit<Rule, 'isConditional'> = { ...conditions, action, target };
  const isConditional = rest.trim() !== '' || rule.clients !== undefined;
  // The unknown condition may name a port.
  if (rest.includes('dport')) rule = { ...rule, clients: undefined };
  // A ban of some clients decides nothing, and there can be thousands.
  if (isConditional && rule.action === 'drop' && rule.ports === undefined) return [];
  return [{ ...rule, isConditional }];
}

function actionOf(word: string): Rule['action'] {
  if (word === 'drop' || word === 'reject') return 'drop';
  return word === 'return' || word === 'jump' || word === 'goto' ? word : 'accept';
}

function iptablesRule(line: string): Statement[] {
  if (OWN_RULE.test(line)) return [];
  const bare = line
    .replaceAll(/"(?:[^"\\]|\\.)*"/g, 'text')
    .replaceAll(/ --comment \S+| -m (?:comment|tcp|udp|multiport|conntrack|state)(?= )/g, '');
  const [, text = '', flag, target] = /^(.*?) -([jg]) (\S+)/.exec(bare) ?? [];
  // ufw uses this chain to keep some ports, such as Samba's, out of its log.
  if (target === undefined || /^(?:LOG|NFLOG|ufw6?-skip-to-policy-input)$/.test(target)) return [];
  if (/^(?:ACCEPT|DROP|REJECT|RETURN)$/.test(target))
    return [{ text, syntax: 'iptables', action: actionOf(target.toLowerCase()) }];
  return [{ text, syntax: 'iptables', action: flag === 'g' ? 'goto' : 'jump', target }];
}

/** @param listing of the table `filter` */
export function iptablesFilters(listing: string, family: string, program: string): Filter[] {
  const statements = new Map<string, Statement[]>();
  for (const [, name = ''] of listing.matchAll(/^:(\S+)/gm)) statements.set(name, []);
  if (!statements.has('INPUT')) return [];
  for (const [, name = '', line = ''] of listing.matchAll(/^-A (\S+)(.*)/gm))
    statements.get(name)?.push(...iptablesRule(line));
  const chains = new Map(Array.from(statements, ([name, own]) => [name, own.flatMap(ruleOf)]));
  // A disabled ufw leaves other chains behind.
  const ufw = chains.has('ufw-user-input') ? 'ufw' : undefined;
  const firewall = ufw ?? (chains.has('INPUT_ZONES') ? 'firewalld' : program);
  const dropsByDefault = /^:INPUT DROP/m.test(listing);
  const [table, isLegacy] = [`${family} filter`, program === 'iptables-legacy'];
  return [{ firewall, table, input: 'INPUT', dropsByDefault, chains, statements, isLegacy }];
}

const NFT_REMARKS =
  / (?:comment|prefix) "[^"]*"| counter(?: packets \d+ bytes \d+)?(?!\S)|(?<!jump|goto) log(?!\S)/g;
const NFT_VERDICT = /^(.*?) (accept|drop|reject|return|jump|goto|queue|vmap|xt target)(?: (\S+)|$)/;

function nftRules(line: string): Statement[] {
  if (OWN_RULE.test(line)) return [];
  const bare = line.replaceAll(NFT_REMARKS, '');
  const [, key, entries] = /^(.*) vmap \{ (.*) \}$/.exec(bare) ?? [];
  if (entries !== undefined)
    return entries.split(', ').flatMap((entry) => nftRules(`${key} ${entry.replace(' : ', ' ')}`));
  const [, text = '', word, target = ''] = NFT_VERDICT.exec(bare) ?? [];
  return word === undefined ? [] : [{ text, syntax: 'nft', action: actionOf(word), target }];
}

export function nftFilters(listing: string, table: string): Filter[] {
  if (/^\tflags .*dormant/m.test(listing)) return [];
  const firewall = table.endsWith(' firewalld') ? 'firewalld' : 'nft';
  const chains = new Map<string, Rule[]>();
  const statements = new Map<string, Statement[]>();
  const filters: Filter[] = [];
  for (const [, name = '', body = ''] of listing.matchAll(/^\tchain (\S+) \{$(.*?)^\t\}/gms)) {
    // Deeper lines belong to an anonymous chain, which counts as unknown.
    const lines = Array.from(body.matchAll(/^\t\t(\S.*)/gm), ([, line = '']) => ` ${line.trim()}`);
    const own = lines.flatMap(nftRules);
    statements.set(name, own);
    chains.set(name, own.flatMap(ruleOf));
    const [, hook, policy] =
      /^\t\ttype filter hook (input|forward) .* policy (\w+);/m.exec(body) ?? [];
    if (policy !== undefined)
      filters.push({
        firewall,
        table,
        input: name,
        isForward: hook === 'forward',
        dropsByDefault: policy === 'drop',
        chains,
        statements,
      });
  }
  return filters;
}
