/** The words that `skein problems`, the console and alerts share. */
import type { OutageAddress, SentencePart, SiteOutage } from '../../wire/gen/problems.ts';
import { millisOf } from '../time.ts';
import { sentence } from './sentence.ts';

const NAMES_MAX = 12;
/** Times are shown to the minute. */
const SAME_TIME_MS = 60_000;

export function namesText(names: readonly string[], max = NAMES_MAX): string {
  const all = [...new Set(names)];
  const more = all.length > max ? ` and ${all.length - max} more` : '';
  return all.slice(0, max).join(', ') + more;
}

/** One for each cause. Version 0.7 has stored only the whole. */
export const partsOf = (outage: SiteOutage): readonly SiteOutage[] =>
  outage.parts.length > 0 ? outage.parts : [outage];

type Clause = { readonly isOwn: boolean; sinceMs: number; readonly members: OutageAddress[] };

/** The addresses that are down since the same time, and then those that need a service which is. */
function clausesOf({ addresses, services, since }: SiteOutage): Clause[] {
  const times = new Map(services.map((each) => [each.name, millisOf(each.since)]));
  const clauses: Clause[] = [];
  for (const address of addresses) {
    const isOwn = address.needs.length === 0;
    const names = isOwn ? [address.service] : address.needs;
    const sinceMs = Math.min(...names.map((name) => times.get(name) ?? millisOf(since)));
    const same = clauses.find(
      (each) => each.isOwn === isOwn && Math.abs(each.sinceMs - sinceMs) < SAME_TIME_MS,
    );
    if (same === undefined) clauses.push({ isOwn, sinceMs, members: [address] });
    else {
      same.members.push(address);
      same.sinceMs = Math.min(same.sinceMs, sinceMs);
    }
  }
  return clauses.toSorted((a, b) => Number(b.isOwn) - Number(a.isOwn));
}

const verb = (names: readonly string[], one: string, several: string): string =>
  new Set(names).size === 1 ? one : several;

/** Such as `shop.example.com is down since TIME`. An address that only needs a service may still answer (PRB150). */
export function outageHeadline(
  outage: SiteOutage,
  { down = 'down', namesMax = NAMES_MAX } = {},
): SentencePart[] {
  const state = outage.unconfirmed ? `probably ${down}` : down;
  return clausesOf(outage).flatMap(({ isOwn, sinceMs, members }, index) => {
    const [names, needs] = [members.map(({ name }) => name), members.flatMap((each) => each.needs)];
    const claim = isOwn
      ? verb(names, 'is', 'are')
      : `${verb(names, 'needs', 'need')} ${namesText(needs, namesMax)}, which ${verb(needs, 'is', 'are')}`;
    return sentence`${index === 0 ? '' : ', and '}${namesText(names, namesMax)} ${claim} ${state} since ${new Date(sinceMs)}`;
  });
}

type Symptom = { readonly code: string; readonly name: string; readonly title: string };

/** Such as `unplaced: shop_db, shop_web; failover-pending: shop_data`. */
export const symptomsText = (symptoms: readonly Symptom[]): string =>
  Array.from(
    Map.groupBy(symptoms, ({ code }) => code),
    ([code, own]) => `${code}: ${namesText(own.map(({ name, title }) => title || name))}`,
  ).join('; ');

/** SwarmKit's words for a silent node, in its own problem, a service's or an outage. JSON and the APIs keep them. */
const HEARTBEAT_FAILURE = /(^|down: |\): )heartbeat failure(?: for node in "unknown" state)?/g;

export const plainReason = (reason: string): string =>
  reason.replaceAll(HEARTBEAT_FAILURE, '$1it does not answer');
