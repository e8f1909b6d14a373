/** Converts a controller's error to an outcome for the task's state machine. */
import type { Outcome } from '../core/decide.ts';
import { DependenciesPendingError } from '../core/dependencies.ts';
import {
  CancelledError,
  CompletedEarly,
  ExitError,
  FatalError,
  StartedUnhealthy,
  TemporaryError,
} from '../../../shared/host/tasks/errors.ts';

export function outcomeOf(error: unknown): Outcome {
  if (error instanceof CancelledError) return { kind: 'cancelled' };
  if (error instanceof CompletedEarly) return { kind: 'completed' };
  if (error instanceof StartedUnhealthy) return { kind: 'done', text: error.message };
  if (error instanceof TemporaryError || error instanceof DependenciesPendingError) {
    return { kind: 'temporary', text: error.message };
  }
  const text = error instanceof Error ? error.message : String(error);
  const exitCode =
    error instanceof ExitError || error instanceof FatalError ? error.exitCode : undefined;
  return { kind: 'fatal', text, exitCode };
}
