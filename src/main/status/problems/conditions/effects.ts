/** What each cause means for the condition of its service. */
import { classOf } from '../../../../shared/model/monitoring/problems.ts';
import type { Found } from '../source.ts';

/** A problem, or what becomes one if it lasts. */
export type Cause = Pick<Found, 'code' | 'cause' | 'reason' | 'command' | 'routes'> & {
  readonly isProblem: boolean;
  /** It is normal for a task that has just started. */
  readonly isOfStart?: boolean;
};

/** Worst first. */
const ORDER = ['fails-routes', 'degrades', 'changes', 'none'] as const;

export type Effect = (typeof ORDER)[number];

export const effectOf = ({ code, isOfStart }: Cause): Effect =>
  isOfStart === true ? 'changes' : classOf(code).effect;

export const worstFirst = (a: Cause, b: Cause): number =>
  ORDER.indexOf(effectOf(a)) - ORDER.indexOf(effectOf(b));
