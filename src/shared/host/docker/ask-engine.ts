/** Occasional calls to a Docker Engine. The first one loads dockerode. */
import { Agent } from 'node:http';
import { within } from '../../kit/async-streams.ts';
import { abortable } from '../../kit/abortable.ts';
import { EngineError, engineError } from './calls.ts';
import type { EngineClient } from './client.ts';

type Options = {
  readonly socketPath: string;
  /** For the whole call. dockerode's own timeout never ends a call whose response has begun. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Returns the message for an error response. */
  readonly describe: (response: EngineError) => string;
};

/** @throws EngineError for an error response; Error with the system's code, or with `ETIMEDOUT` after the timeout */
export async function askEngine<T>(
  { socketPath, timeoutMs, signal, describe }: Options,
  ask: (docker: EngineClient) => Promise<T>,
): Promise<T> {
  // dockerode would take an empty path as a request for its default socket.
  if (socketPath === '') throw new Error('cannot call the Docker Engine: it has no socket');
  const { engineClient } = await import('./client.ts');
  signal?.throwIfAborted();
  // New connections each time: an engine that shuts down closes its listener first.
  const connection = { socketPath, agent: new Agent() };
  const message = `Docker Engine did not respond within ${timeoutMs / 1000} s`;
  const timedOut = (): Error => Object.assign(new Error(message), { code: 'ETIMEDOUT' });
  try {
    return await within(timeoutMs, abortable(ask(engineClient(connection)), signal), timedOut);
  } catch (error) {
    const response = engineError(error);
    if (!(response instanceof EngineError)) throw error;
    throw new EngineError(describe(response), response.statusCode);
  } finally {
    // Not every call of dockerode takes a signal.
    connection.agent.destroy();
  }
}
