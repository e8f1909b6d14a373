/** What can be done with a time from a host's clock. It does not order data; data/data-order.ts does that. */
import { type HostTime, plainTime } from '../wire/runtime.ts';
import { millisOf, secondText } from './time.ts';

const readingOf = (time: HostTime | undefined): number => millisOf(time && plainTime(time));

/** For output, and for schedules that follow the host's clock. */
export const hostDate = (time: HostTime | undefined): Date => new Date(readingOf(time));

export const hostTimeText = (time: HostTime | undefined): string => secondText(readingOf(time));

/** @param hostNowMs from a host's clock, and not from the leader's, which can be ahead of all hosts */
export const hostAgeMs = (time: HostTime | undefined, hostNowMs: number): number =>
  hostNowMs - readingOf(time);

/** Positive if `a` is later. Both must be from the same host. */
export const compareHostTimes = (a: HostTime | undefined, b: HostTime | undefined): number =>
  readingOf(a) - readingOf(b);
