/** What a host's input rules do with a new connection from any other host (FWL1). Pure. */
import type { BlockedPort } from '../../../shared/wire/gen/routes.ts';

export type Port = { readonly port: number; readonly protocol: number };

export type Rule = {
  /** Undefined stands for all. */
  readonly protocols?: readonly number[];
  readonly ports?: readonly (readonly [first: number, last: number])[];
  /** It has a further condition, such as a source, which some clients may meet. */
  readonly isConditional: boolean;
  /** An action that is not understood counts as `accept`. */
  readonly action: 'accept' | 'drop' | 'return' | 'jump' | 'goto';
  readonly target?: string;
};

/** A chain that gets all incoming packets, with the other chains of its table. */
export type Filter = {
  /** As in `BlockedPort`. */
  readonly firewall: string;
  /** Family and name, such as `inet filter`. */
  readonly table: string;
  readonly input: string;
  readonly dropsByDefault: boolean;
  readonly chains: ReadonlyMap<string, readonly Rule[]>;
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

/** The kernel refuses loops between chains. */
function outcomeOf(filter: Filter, port: Port, chain = filter.input): Outcome {
  const rules = filter.chains.get(chain);
  if (rules === undefined) return 'allowed';
  let mayReturn = false;
  for (const rule of rules) {
    if (!applies(rule, port)) continue;
    const { action, target = '' } = rule;
    const outcome =
      action === 'jump' || action === 'goto' ? outcomeOf(filter, port, target) : OUTCOMES[action];
    if (outcome === 'allowed' || outcome === 'denied') return outcome;
    if (outcome === 'dropped' && rule.ports !== undefined) return 'denied';
    if (outcome === 'returned' && action === 'jump') continue;
    mayReturn ||= outcome === 'returned';
    if (!rule.isConditional) return mayReturn ? 'returned' : 'dropped';
  }
  return 'returned';
}

/** The filter that drops all IPv4 clients of a port, unless a rule shows that this is intended. */
function blockerOf(filters: readonly Filter[], port: Port): Filter | undefined {
  let blocker: Filter | undefined;
  for (const filter of filters) {
    const outcome = outcomeOf(filter, port);
    const isIpv6 = filter.table.startsWith('ip6 ');
    if (outcome === 'denied' || (isIpv6 && outcome === 'allowed')) return undefined;
    const drops = outcome === 'dropped' || (outcome === 'returned' && filter.dropsByDefault);
    if (drops && !isIpv6) blocker ??= filter;
  }
  return blocker;
}

export const blockedBy = (filters: readonly Filter[], ports: readonly Port[]): BlockedPort[] =>
  ports.flatMap((port) => {
    const by = blockerOf(filters, port);
    if (by === undefined) return [];
    const chain = by.firewall === 'nft' ? `${by.table} ${by.input}` : '';
    return { ...port, firewall: by.firewall, chain };
  });
