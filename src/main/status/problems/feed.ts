/** How other parts of a manager read its problems. Nothing is loaded or computed before the first call. */
import type {
  ListServiceConditionsRequest,
  ProblemList,
  ServiceConditionList,
} from '../../../shared/wire/gen/problems.ts';

export type ConditionsRequest = Partial<ListServiceConditionsRequest>;

/** With `stack`, a list has only the problems of that stack's services. */
export type ProblemFeed = {
  /** The current list. It waits a bounded time for the leader, and answers without one too. */
  list(stack?: string): Promise<ProblemList>;
  /** Whether services serve. It waits for the leader as `list` does. */
  conditions(request: ConditionsRequest): Promise<ServiceConditionList>;
  /** Calls the listener soon with the current list, and then whenever the list has changed. */
  subscribe(listener: (list: ProblemList) => void, stack?: string): Disposable;
};
