/** Checks of the database's contents. */
import {
  ACCOUNTS,
  clockTime,
  LEASE_LEFT_MS,
  type Observations,
  type Order,
  type Span,
  type Violation,
} from '../observations.ts';

const mayBeLost = (order: Order, atMs: number, losses: readonly Span[]): boolean =>
  losses.some(
    ({ startMs, endMs }) => order.endMs >= startMs && order.startMs <= endMs && atMs >= startMs,
  );

/** Every acknowledged order is stored once, unless its loss was stated, and the balances add up. */
export function* checkData({ orders, audits, statedLosses }: Observations): Generator<Violation> {
  const unreported = new Set(orders);
  for (const { atMs, items, accounts, sum } of audits) {
    const stored = new Set(items);
    const lost = [...unreported].filter(
      (order) =>
        order.endMs < atMs && !stored.has(order.item) && !mayBeLost(order, atMs, statedLosses),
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

/** A snapshot excuses no loss of an order that the standby or a backup still had. Only a command that has ended by then does. */
export function* checkRewinds({
  rewinds,
  orders,
  statedLosses,
}: Observations): Generator<Violation> {
  for (const { atMs, held, kept } of rewinds) {
    const gone = new Set(held).difference(new Set(kept));
    const stated = statedLosses.filter(({ isSnapshot, endMs }) => !isSnapshot && endMs <= atMs);
    const lost = orders.filter((order) => gone.has(order.item) && !mayBeLost(order, atMs, stated));
    const [first] = lost;
    if (first)
      yield {
        atMs,
        text: `${lost.length} acknowledged orders that the standby or a backup had are neither in the database nor in data that a problem names, first ${first.item} of ${clockTime(first.endMs)}`,
      };
  }
}

/** An automatic failover discards writes, so a fault must have begun long enough before it. */
export function* checkFailovers({ statedLosses, steps }: Observations): Generator<Violation> {
  for (const { endMs: atMs } of statedLosses.filter(({ isAutomatic }) => isAutomatic)) {
    const step = steps.findLast(({ startMs }) => startMs <= atMs);
    if (!step?.disturbances.some(({ startMs }) => atMs - startMs >= LEASE_LEFT_MS))
      yield { atMs, text: 'the volume failed over before a fault could have ended its lease' };
  }
}

/** For each automatic failover, how many acknowledged orders the next audit lacks. */
export function* lossesOf({ statedLosses, orders, audits }: Observations): Generator<string> {
  for (const { startMs, endMs } of statedLosses.filter(({ isAutomatic }) => isAutomatic)) {
    const stored = new Set(audits.find(({ atMs }) => atMs > endMs)?.items);
    const lost = orders.filter(
      (each) => each.endMs >= startMs && each.startMs <= endMs && !stored.has(each.item),
    );
    yield `${clockTime(endMs)} automatic failover to the copy of ${clockTime(startMs)}: ${lost.length} later orders are lost`;
  }
}

/** No database takes an order after a newer one has acknowledged its first, or answers a session after a newer one has started. */
export function* checkOneWriter({ orders }: Observations): Generator<Violation> {
  for (const [database, own] of Map.groupBy(orders, (order) => order.database)) {
    const firstMs = Math.min(...own.map(({ endMs }) => endMs));
    const late = orders.find(
      (order) =>
        order.database < database &&
        (order.isDirect ? order.endMs > database * 1000 : order.startMs > firstMs),
    );
    if (late)
      yield {
        atMs: late.endMs,
        text: `an old database acknowledged ${late.item}, although a new one has taken orders since ${clockTime(firstMs)}`,
      };
  }
}
