/**
 * Opens DNS in the host's native nftables tables. A drop in any table is final, so an accept rule in a
 * table of Skein's own would have no effect: the rule goes into each input chain that can drop packets.
 */
import { runNft } from '../../../../../shared/host/nft.ts';

/** A bridge's subnet, and the gateway to which its containers send DNS queries. */
export type Door = { readonly subnet: string; readonly gateway: string };

type Chain = {
  readonly family: string;
  readonly table: string;
  readonly name: string;
  readonly hook?: string;
  readonly policy?: string;
};
type Rule = {
  readonly handle: number;
  readonly comment?: string;
  readonly expr: readonly object[];
};
type Listing = { readonly nftables: readonly { readonly chain?: Chain; readonly rule?: Rule }[] };

/** Statements that drop a packet or may lead to a drop. */
const RESTRICTING = ['drop', 'reject', 'jump', 'goto', 'vmap', 'xt'];
const IPTABLES_TABLES = ['filter', 'mangle', 'nat', 'security'];

const isOfIptables = ({ family, table, name, hook }: Chain): boolean =>
  family === 'ip' && name === hook?.toUpperCase() && IPTABLES_TABLES.includes(table);

const commentOf = ({ subnet, gateway }: Door): string => `skein: DNS at ${gateway} for ${subnet}`;

/** The rule in nft syntax, for the operator. */
export const nftRuleText = ({ subnet, gateway }: Door): string =>
  `ip saddr ${subnet} ip daddr ${gateway} meta l4proto { tcp, udp } th dport 53 accept`;

/**
 * Rejects if a chain needs the rule and does not accept it.
 *
 * @param usesIptablesNft iptables keeps its chains in nftables, and cannot read native rules in them
 */
export async function openNftables(
  doors: readonly Door[],
  usesIptablesNft: boolean,
): Promise<void> {
  for (const chain of await chainsAt('input')) {
    if (isOfIptables(chain) && usesIptablesNft) continue;
    const rules = await rulesOf(chain);
    const isRestricting = rules.some(({ expr }) =>
      expr.some((statement) => RESTRICTING.some((key) => key in statement)),
    );
    if (chain.policy !== 'drop' && !isRestricting) continue;
    for (const door of doors) {
      if (rules.some(({ comment }) => comment === commentOf(door))) continue;
      const rule = { ...placeOf(chain), comment: commentOf(door), expr: statementsOf(door) };
      await command({ insert: { rule } });
    }
  }
}

export async function closeNftables(door: Door): Promise<void> {
  for (const chain of await chainsAt('input')) {
    for (const { comment, handle } of await rulesOf(chain)) {
      if (comment !== commentOf(door)) continue;
      await command({ delete: { rule: { ...placeOf(chain), handle } } });
    }
  }
}

/** The host's own native chains, as `FAMILY TABLE CHAIN`. An accept in Docker's would join its networks. */
export const forwardChains = async (): Promise<readonly string[]> =>
  (await chainsAt('forward'))
    .filter((chain) => !isOfIptables(chain) && chain.table !== 'docker-bridges')
    .map(({ family, table, name }) => `${family} ${table} ${name}`);

/** Without Skein's tables, and without firewalld's, in which Docker opens its bridges. */
async function chainsAt(wanted: 'input' | 'forward'): Promise<readonly Chain[]> {
  // Without nft or without root there are no chains to see.
  const text = await runNft(['-j', 'list', 'chains']).catch(() => '');
  return entriesOf(text)
    .flatMap(({ chain }) => chain ?? [])
    .filter(({ family, hook }) => hook === wanted && (family === 'ip' || family === 'inet'))
    .filter(({ table }) => table !== 'firewalld' && !table.startsWith('skein_'));
}

async function rulesOf({ family, table, name }: Chain): Promise<readonly Rule[]> {
  const text = await command({ list: { chain: { family, table, name } } });
  return entriesOf(text).flatMap(({ rule }) => rule ?? []);
}

/** In JSON, the names of the operator's tables and chains need no quoting. */
const command = (body: object): Promise<string> =>
  runNft(['-j', JSON.stringify({ nftables: [body] })]);

function entriesOf(text: string): Listing['nftables'] {
  const listing: Listing = text.trim() === '' ? { nftables: [] } : JSON.parse(text);
  return listing.nftables;
}

const placeOf = ({ family, table, name }: Chain): object => ({ family, table, chain: name });

const match = (left: object, right: unknown): object => ({ match: { op: '==', left, right } });

function statementsOf({ subnet, gateway }: Door): readonly object[] {
  const [addr, length] = subnet.split('/');
  return [
    match(
      { payload: { protocol: 'ip', field: 'saddr' } },
      { prefix: { addr, len: Number(length) } },
    ),
    match({ payload: { protocol: 'ip', field: 'daddr' } }, gateway),
    match({ meta: { key: 'l4proto' } }, { set: ['tcp', 'udp'] }),
    match({ payload: { protocol: 'th', field: 'dport' } }, 53),
    { accept: null },
  ];
}
