/** What each cause means for the condition of its service. This is the only place that maps problems to states. */
import type { ProblemCode } from '../../../../shared/model/monitoring/problems.ts';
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

/** Any other code degrades its service, so a new kind of problem is never green. */
const EFFECTS: Partial<Record<ProblemCode, Effect>> = {
  'route-unreachable': 'fails-routes',
  'route-access': 'fails-routes',
  'route-errors': 'fails-routes',
  // The previous version serves.
  'rolled-back': 'none',
  // The user has asked for it.
  maintenance: 'none',
};

export const effectOf = ({ code, isOfStart }: Cause): Effect =>
  isOfStart === true ? 'changes' : (EFFECTS[code] ?? 'degrades');

export const worstFirst = (a: Cause, b: Cause): number =>
  ORDER.indexOf(effectOf(a)) - ORDER.indexOf(effectOf(b));
