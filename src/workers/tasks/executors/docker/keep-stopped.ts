/**
 * Keeps a task's container stopped on a node that the cluster has removed or refused (TSK61). The engine completes a
 * start even if its caller has gone, and shows the container as stopped until then.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { abortable } from '../../../../shared/kit/abortable.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { NamedContainer } from './named-container.ts';
import type { DockerParts } from './parts.ts';

const RETRY_MS = 5000;

/** Resolves when it is cancelled, and never rejects. */
export async function keepStopped(
  { events, log }: Pick<DockerParts, 'events' | 'log'>,
  container: NamedContainer,
  graceMs: number,
  cancellation: Cancellation,
): Promise<void> {
  const { signal } = cancellation;
  let hasWarned = false;
  while (!signal.aborted) {
    try {
      using cleanup = new DisposableStack();
      const watch = await events.watch(container.name);
      cleanup.defer(watch.stop);
      await container.stop(graceMs, cancellation);
      await abortable(watch.changed, signal);
    } catch (error) {
      if (cancellation.cancelled) return;
      // The node reports an engine that is down.
      if (!hasWarned && !(error instanceof TemporaryError)) {
        hasWarned = true;
        const fields = { container: container.name, error: whyOf(error) };
        log.warn(fields, 'cannot check that a container has stopped; retrying');
      }
      await sleep(RETRY_MS, undefined, { ref: false });
    }
  }
}
