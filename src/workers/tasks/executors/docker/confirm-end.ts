/**
 * Keeps a task from being reported as ended while its container may still run. The leader relies on that report
 * before it starts a replacement on the same volume.
 */
import type Docker from 'dockerode';
import { outcomeOf } from '../outcome.ts';
import { CancelledError, ExitError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { call, EngineError } from '../../../../shared/host/docker/calls.ts';
import { TASK_ID_LABEL } from '../../../../shared/model/names.ts';

export type TaskContainer = {
  readonly docker: Pick<Docker, 'listContainers'>;
  readonly taskId: string;
  readonly stop: () => Promise<void>;
};

/**
 * Awaits an operation, and lets a fatal error through only once the container is known not to run. While it
 * runs, an error of the engine is temporary; for any other error the container is stopped first.
 */
export async function confirmingEnd(
  operation: Promise<void>,
  { docker, taskId, stop }: TaskContainer,
): Promise<void> {
  try {
    await operation;
  } catch (error) {
    if (error instanceof ExitError || outcomeOf(error).kind !== 'fatal') throw error;
    // A list also works for a damaged container, which cannot be inspected.
    const filters = { label: [`${TASK_ID_LABEL}=${taskId}`] };
    const running = await call(() => docker.listContainers({ filters })).catch(retryLater);
    if (running.length > 0) {
      if (error instanceof EngineError) retryLater(error);
      await stop().catch(retryLater);
    }
    throw error;
  }
}

function retryLater(error: unknown): never {
  if (error instanceof CancelledError) throw error;
  throw new TemporaryError(error instanceof Error ? error.message : String(error), {
    cause: error,
  });
}
