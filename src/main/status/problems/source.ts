/** What a source of problems implements. `sources.ts` lists them. */
import type { ProblemCode, ProblemKind } from '../../../shared/model/monitoring/problems.ts';
import type { Interest } from '../../cluster/store/interest.ts';
import type { Change } from '../../cluster/store/transaction.ts';

/** A problem as a source reports it. The fields are those of `Problem`. */
export type Found = {
  readonly code: ProblemCode;
  readonly kind: ProblemKind;
  readonly objectId: string;
  /** Becomes part of the key, so that alerts report an event that happens again while it is still listed. */
  readonly occurrence?: number;
  readonly name: string;
  readonly title?: string;
  readonly group?: string;
  readonly stack?: string | undefined;
  /** By default, when this manager first saw it. It never moves forward while the problem lasts. */
  readonly sinceMs?: number;
  /** The latest evidence, such as the last failed attempt. By default, now. An alert's delay runs until then. */
  readonly lastSeenMs?: number | undefined;
  readonly tasks?: number;
  readonly reason: string;
  readonly command: string;
  readonly cause?: string;
  readonly downNodeIds?: readonly string[];
  /** Narrows the endpoints that its code makes fail (`effect` in the table of codes) to these route names. */
  readonly routes?: readonly string[];
  /** Since when no request has succeeded, if the problem has taken its service down. Only its outage shows this. */
  readonly downSinceMs?: number;
};

/** A problem without its object. */
export type Finding = Omit<Found, 'kind' | 'objectId' | 'name'>;

export type SourceReport = {
  readonly found: readonly Found[];
  /** What the source could not check. It keeps the problems that it last found there. */
  readonly warnings?: readonly string[];
};

export type ProblemSource = Interest & {
  /** Completes the warning "cannot check ...". */
  readonly subject: string;
  /** Its problems can belong to a stack. A list for one stack reads only such sources. */
  readonly hasStacks?: boolean;
  /** The conditions of services do not wait for it, or use its problems: they say nothing about serving now. */
  readonly notInConditions?: boolean;
  /** It is not read while there is no leader. */
  readonly needsLeader?: boolean;
  /**
   * For a source that asks other nodes: how long a report is used, and how often it is renewed for subscribers.
   * Any other source is read for each call and twice a second, so it must be cheap while nothing changes.
   */
  readonly pollMs?: number;
  /** Receives each commit. It only notes what the next `read` has to do. */
  onChanges?(changes: readonly Change[]): void;
  /** Calls never overlap. If it throws, the previous problems stay in the list, with a warning. */
  read(): SourceReport | Promise<SourceReport>;
};
