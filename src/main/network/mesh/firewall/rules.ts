/** What a host's input rules do with a new connection from any other host (FWL1). Pure. */
import type { BlockedPort } from '../../../../shared/wire/gen/routes.ts';

export type Port = { readonly port: number; readonly protocol: number };

export type Rule = {
  /** Undefined stands for all. */
  readonly protocols?: readonly number[];
  readonly ports?: readonly (readonly [first: number, last: number])[];
  /** The source addresses or interfaces that it is limited to. */
  readonly clients?: readonly string[] | undefined;
  /** It has a further condition, such as a source, which some clients may meet. */
  readonly isConditional: boolean;
  /** An action that is not understood counts as `accept`. */
  readonly action: 'accept' | 'drop' | 'return' | 'jump' | 'goto';
  readonly target?: string;
};

/** A rule whose conditions are still text. */
export type Statement = Pick<Rule, 'action' | 'target'> & {
  readonly text: string;
  readonly syntax: 'iptables' | 'nft';
};

/** A chain that gets all incoming packets, or all forwarded ones, with the other chains of its table. */
export type Filter = {
  /** As in `BlockedPort`. */
  readonly firewall: string;
  /** Family and name, such as `inet filter`. */
  readonly table: string;
  readonly input: string;
  /** `input` gets the forwarded packets. Published ports do not pass it, although Docker's do. */
  readonly isForward?: boolean;
  readonly dropsByDefault: boolean;
  readonly chains: ReadonlyMap<string, readonly Rule[]>;
  readonly statements: ReadonlyMap<string, readonly Statement[]>;
  readonly isLegacy?: boolean;
  /** The host's interfaces that have a default route, through which any client can arrive. */
  readonly uplinks?: readonly string[];
};

/**
 * `allowed`: a rule accepts some client. `denied`: a rule drops this port by its number.
 * `dropped`: rules for all ports drop every client. `returned`: some clients leave the chain undecided.
 */
type Outcome = 'allowed' | 'denied' | 'dropped' | 'returned';

const OUTCOMES = { accept: 'allowed', drop: 'dropped', return: 'returned' } as const;

const applies = ({ protocols, ports }: Rule, { port, protocol }: Port): boolean =>
  protocols?.includes(protocol) !== false &&
  ports?.some(([first, last]) => first <= port && port <= last) !== false;

/** Keeps reports small if the rules name many addresses. */
const EXCEPTIONS_MAX = 32;

type Walk = {
  readonly filter: Filter;
  readonly port: Port;
  /** Collects the clients that rules for all ports accept. Without it, such a rule allows the port. */
  readonly exceptions?: Set<string>;
};

const namesPort = ({ filter, port }: Walk): boolean =>
  [...filter.chains.values()].some((rules) =>
    rules.some(
      (rule) => rule.action === 'accept' && rule.ports !== undefined && applies(rule, port),
    ),
  );

/** A name that ends with `+` or `*` is a prefix. */
export const isUplink = ({ uplinks = [] }: Filter, name: string): boolean =>
  uplinks.some((uplink) =>
    /[+*]$/.test(name) ? uplink.startsWith(name.slice(0, -1)) : uplink === name,
  );

function outcomeOfRule(
  walk: Walk,
  { action, target = '', ports, clients }: Rule,
): Outcome | 'next' {
  const { filter, port, exceptions } = walk;
  const inner = ports === undefined ? walk : { filter, port };
  const isCall = action === 'jump' || action === 'goto';
  const outcome = isCall ? outcomeOf(inner, target) : OUTCOMES[action];
  if (outcome === 'returned' && action === 'jump') return 'next';
  if (ports !== undefined) return outcome === 'dropped' ? 'denied' : outcome;
  if (outcome !== 'allowed' || clients === undefined || exceptions === undefined) return outcome;
  if (clients.some((name) => isUplink(filter, name))) return outcome;
  if (isCall && namesPort(walk)) return outcome;
  for (const client of clients) exceptions.add(client);
  return 'next';
}

/** The kernel refuses loops between chains. */
function outcomeOf(walk: Walk, chain = walk.filter.input): Outcome {
  const { filter, port } = walk;
  const rules = filter.chains.get(chain);
  if (rules === undefined) return 'allowed';
  let mayReturn = false;
  for (const rule of rules) {
    if (!applies(rule, port)) continue;
    const outcome = outcomeOfRule(walk, rule);
    if (outcome === 'next') continue;
    if (outcome === 'allowed' || outcome === 'denied') return outcome;
    mayReturn ||= outcome === 'returned';
    if (!rule.isConditional) return mayReturn ? 'returned' : 'dropped';
  }
  return 'returned';
}

/** The filter that drops the IPv4 clients of a port, unless a rule shows that this is intended. */
function blockerOf(
  filters: readonly Filter[],
  port: Port,
  exceptions: Set<string>,
): Filter | undefined {
  let blocker: Filter | undefined;
  for (const filter of filters) {
    if (filter.isForward) continue;
    const outcome = outcomeOf({ filter, port, exceptions });
    const isIpv6 = filter.table.startsWith('ip6 ');
    if (outcome === 'denied' || (isIpv6 && outcome === 'allowed')) return undefined;
    const drops = outcome === 'dropped' || (outcome === 'returned' && filter.dropsByDefault);
    if (drops && !isIpv6) blocker ??= filter;
  }
  return blocker;
}

export const blockedBy = (filters: readonly Filter[], ports: readonly Port[]): BlockedPort[] =>
  ports.flatMap((port) => {
    const clients = new Set<string>();
    const by = blockerOf(filters, port, clients);
    if (by === undefined) return [];
    const chain = by.firewall === 'nft' ? `${by.table} ${by.input}` : '';
    const exceptions = [...clients].slice(0, EXCEPTIONS_MAX);
    return { ...port, firewall: by.firewall, chain, exceptions };
  });
