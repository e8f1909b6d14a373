/** A cluster that signs for itself. */
import { type Authorities, UnreachedError } from '../external.ts';

export const NO_AUTHORITIES: Authorities = {
  sign: () => Promise.reject(new UnreachedError('there are no authorities outside')),
  isReached: () => Promise.resolve(false),
};
