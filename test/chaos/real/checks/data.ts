/** Checks of the database's contents. */
import {
  ACCOUNTS,
  clockTime,
  type Observations,
  type Order,
  type Violation,
} from '../observations.ts';

/** Every acknowledged order is stored once, unless its loss was stated, and the balances add up. */
export function* checkData({ orders, audits, statedLosses }: Observations): Generator<Violation> {
  const mayBeLost = (order: Order, atMs: number): boolean =>
    statedLosses.some(
      ({ startMs, endMs }) => order.endMs >= startMs && order.startMs <= endMs && atMs >= startMs,
    );
  const unreported = new Set(orders);
  for (const { atMs, items, accounts, sum } of audits) {
    const stored = new Set(items);
    const lost = [...unreported].filter(
      (order) => order.endMs < atMs && !stored.has(order.item) && !mayBeLost(order, atMs),
    );
    for (const order of lost) unreported.delete(order);
    const [first] = lost;
    if (first)
      yield {
        atMs,
        text: `${lost.length} acknowledged orders are lost, first ${first.item} of ${clockTime(first.endMs)}`,
      };
    if (stored.size < items.length)
      yield { atMs, text: `${items.length - stored.size} orders are stored twice` };
    if (accounts !== ACCOUNTS || sum !== 0)
      yield { atMs, text: `${accounts} accounts add up to ${sum}, instead of ${ACCOUNTS} to 0` };
  }
}

/** No database takes an order after a newer one has acknowledged its first. */
export function* checkOneWriter({ orders }: Observations): Generator<Violation> {
  for (const [database, own] of Map.groupBy(orders, (order) => order.database)) {
    const firstMs = Math.min(...own.map(({ endMs }) => endMs));
    const late = orders.find((order) => order.database < database && order.startMs > firstMs);
    if (late)
      yield {
        atMs: late.endMs,
        text: `an old database acknowledged ${late.item}, although a new one has taken orders since ${clockTime(firstMs)}`,
      };
  }
}
