/** The words that `skein problems` and the console share. */
import type { OutageAddress } from '../../wire/gen/problems.ts';

const NAMES_MAX = 12;

function namesText(names: readonly string[]): string {
  const all = [...new Set(names)];
  const more = all.length > NAMES_MAX ? ` and ${all.length - NAMES_MAX} more` : '';
  return all.slice(0, NAMES_MAX).join(', ') + more;
}

/** Such as `shop.example.com is down`. An address that only needs a service may still answer (PRB150). */
export function outageHeadline(addresses: readonly OutageAddress[]): string {
  const groups = Map.groupBy(addresses, ({ needs }) => needs.length === 0);
  const clause = (isDown: boolean, one: string, several: string): string[] => {
    const names = groups.get(isDown)?.map(({ name }) => name) ?? [];
    return names.length === 0
      ? []
      : [`${namesText(names)} ${new Set(names).size === 1 ? one : several}`];
  };
  const needed = `a service that is down (${namesText(addresses.flatMap(({ needs }) => needs))})`;
  return [
    ...clause(true, 'is down', 'are down'),
    ...clause(false, `needs ${needed}`, `need ${needed}`),
  ].join(', and ');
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
