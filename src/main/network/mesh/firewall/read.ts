/** Reads the host's input rules and its restrictions for Docker from nftables and from both backends of iptables. It changes nothing. */
import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { hasLegacyTable } from '../../../../shared/host/firewall-changes.ts';
import { run, RunError } from '../../../../shared/host/run.ts';
import { iptablesFilters, nftFilters } from './listings.ts';
import type { Filter } from './rules.ts';
import type { HostAddress } from './docker-user.ts';

const FAMILIES = ['ip', 'ip6'];
/** Docker has this table only with its nftables backend, which has no DOCKER-USER. */
const DOCKER_TABLE = /^table ip6? docker-bridges \{/m;
/** As `FAMILY TABLE CHAIN`: the forward chains of Docker, of firewalld, and of iptables, which include ufw's. */
const MANAGED = /^\S+ (?:docker-bridges|firewalld) |^ip6? (?:filter|mangle|security) FORWARD$/;

/** Empty if the program is not installed. */
async function list(program: string, ...words: readonly string[]): Promise<string> {
  try {
    return await run(program, words, { timeoutMs: 30_000 });
  } catch (error) {
    if (error instanceof RunError && error.failure === 'missing') return '';
    throw error;
  }
}

async function readIptables(family: string, backend: 'nft' | 'legacy'): Promise<Filter[]> {
  const listing = await list(`${family}tables-${backend}-save`, '-t', 'filter');
  return iptablesFilters(listing, family, backend === 'nft' ? 'iptables' : 'iptables-legacy');
}

/** Of the named sets, only those with ports are read: lists of banned addresses can be huge. */
async function readTable(table: string): Promise<Filter[]> {
  let listing = await list('nft', '--terse', `list table ${table}`);
  for (const name of new Set(
    listing.match(/(?<=(?<! \.)\s\w+ (?:dport|proto-dst)(?: !=)? @)\S+/g),
  )) {
    const set = await list('nft', `list set ${table} ${name}`);
    const elements = /elements = (\{[^}]*\})/.exec(set)?.[1]?.replaceAll(/\s+/g, ' ');
    if (elements !== undefined) listing = listing.replaceAll(` @${name} `, () => ` ${elements} `);
  }
  return nftFilters(listing, table);
}

export async function readNftables(): Promise<Filter[]> {
  const chains = await list('nft', '--terse', 'list chains');
  // Without nft, iptables can still show its own tables.
  if (chains === '')
    return (await Promise.all(FAMILIES.map((family) => readIptables(family, 'nft')))).flat();
  const filters: Filter[] = [];
  const tables = chains.matchAll(/^table (ip6?|inet) (?!skein_)(\S+) \{(.*?)^\}/gms);
  for (const [, family = '', name, body = ''] of tables) {
    // Neither program can print all rules of the other.
    const isOfIptables =
      family !== 'inet' && name === 'filter' && /chain (?:INPUT|DOCKER-USER) \{/.test(body);
    const found = isOfIptables ? await readIptables(family, 'nft') : [];
    filters.push(...found);
    const hasInputs =
      found.length === 0 && (isOfIptables || body.includes('type filter hook input '));
    const forwards = (
      body.match(/(?<=\tchain )\S+(?= \{[^}]*type filter hook forward )/g) ?? []
    ).filter((chain) => DOCKER_TABLE.test(chains) && !MANAGED.test(`${family} ${name} ${chain}`));
    if (!hasInputs && forwards.length === 0) continue;
    for (const filter of await readTable(`${family} ${name}`))
      if (filter.isForward ? forwards.includes(filter.input) : hasInputs) filters.push(filter);
  }
  return filters;
}

/** The interfaces that have an IPv4 default route: the destination and the mask are zero. */
export const readUplinks = (): string[] =>
  readFileSync('/proc/net/route', 'utf8').match(/^\S+(?=\t0{8}(?:\t\S+){5}\t0{8}\t)/gm) ?? [];

export const readAddresses = (): HostAddress[] =>
  Object.entries(networkInterfaces()).flatMap(([device, own = []]) =>
    own.map(({ address, cidr }) => ({ device, address, cidr: cidr ?? '' })),
  );

export async function readLegacyIptables(): Promise<Filter[]> {
  // Listing a table that does not exist would create it.
  const families = FAMILIES.filter(hasLegacyTable);
  return (await Promise.all(families.map((family) => readIptables(family, 'legacy')))).flat();
}
