/** What is known about an endpoint, or about one step on the way to it. */
import type { EndpointState } from '../../../../shared/model/services/service-condition.ts';

export type Check = {
  readonly state: EndpointState;
  readonly reason: string;
  /** By default, now. */
  readonly atMs?: number;
  /** It fails only because the program does not listen there. */
  readonly isClosed?: boolean;
  /** It fails because no node is set to listen for HTTP or HTTPS. */
  readonly isOff?: boolean;
};

export const unchecked = (reason: string): Check => ({ state: 'unchecked', reason });
export const fails = (reason: string): Check => ({ state: 'fails', reason });
export const ANSWERS: Check = { state: 'answers', reason: '' };
