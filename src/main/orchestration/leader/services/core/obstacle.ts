/** Describes why a service's tasks must wait for a service that it depends on. */
import type { Condition, Need } from '../../../../../shared/model/depends-on.ts';
import type { Outcome } from './progress.ts';
import { CAUSE_WORDS } from '../../../../../shared/model/tasks/task-cause.ts';

/** The state of the service that is depended on. */
export type DependencyState =
  | { readonly is: 'missing' }
  /**
   * The dependency is a job that has already completed for the dependent service's current spec, so
   * the job's later runs do not block that service.
   */
  | { readonly is: 'completed earlier' }
  | { readonly is: 'waiting for us'; readonly circle: string }
  | {
      readonly is: 'there';
      readonly runs: boolean;
      readonly hasStarted: boolean;
      /** Whether its tasks run to completion. */
      readonly ends: boolean;
      readonly outcome: Outcome;
    };

const GOALS: Readonly<Record<Condition, string>> = {
  started: 'to start',
  healthy: 'to be healthy',
  completed: 'to complete',
};

/**
 * Describes an unmet dependency, such as `db to be healthy`, and adds the reason if it can never be
 * met. Returns undefined for a dependency that is met.
 */
export function obstacleOf(
  { name, condition }: Need,
  dependency: DependencyState,
): string | undefined {
  const but = CAUSE_WORDS.dependencyBlocked;
  if (condition === undefined) return `${name}${but}its label has no valid condition`;
  if (dependency.is === 'completed earlier') return undefined;
  const goal = `${name} ${GOALS[condition]}`;
  if (dependency.is === 'missing') return `${goal}${but}there is no service ${name}`;
  if (dependency.is === 'waiting for us')
    return `${goal}${but}the dependency is circular: ${dependency.circle}`;
  const { runs, hasStarted, ends, outcome } = dependency;
  const hasCompleted = ends && outcome.kind === 'completed';
  if (condition === 'completed') {
    if (!ends) return `${goal}${CAUSE_WORDS.dependencyNeverCompletes}`;
    return hasCompleted ? undefined : `${goal}${failureText(outcome)}`;
  }
  if (condition === 'started') {
    return hasStarted || hasCompleted ? undefined : `${goal}${failureText(outcome)}`;
  }
  if (runs) return undefined;
  return hasCompleted ? `${goal}${CAUSE_WORDS.dependencyEnded}` : `${goal}${failureText(outcome)}`;
}

const failureText = (outcome: Outcome): string =>
  outcome.kind === 'failed' ? `${CAUSE_WORDS.dependencyFailed}${outcome.err}` : '';

/**
 * Joins unmet dependencies into a task's message, such as `waits for db to be healthy`. Empty if
 * there are none.
 */
export const waitText = (obstacles: readonly string[]): string =>
  obstacles.length === 0
    ? ''
    : `${CAUSE_WORDS.dependency}${obstacles.join(CAUSE_WORDS.nextDependency)}`;
