/** Makes `docker exec` and `docker cp` wait for a capture's pause, as Skein's own commands do (ACC12). */
import type { IncomingMessage } from 'node:http';
import { enter, leaveWhenStarted } from '../../../../shared/host/docker/pause-gate.ts';
import { ApiError } from '../errors.ts';
import { fieldOf, type LocalEngine } from './local-engine.ts';
import type { Target } from '../versions.ts';

const ENTRY =
  /^(?:POST (\/containers\/.+)\/exec|(?:GET|PUT) (\/containers\/.+)\/archive|POST (\/exec\/.+)\/start)$/;

/** The caller disposes of the result when the request has ended. */
export async function enterContainer(
  engine: LocalEngine,
  { incoming, target, signal }: { incoming: IncomingMessage; target: Target; signal: AbortSignal },
): Promise<Disposable | undefined> {
  const [, created, copied, started] = ENTRY.exec(`${incoming.method} ${target.rawPath}`) ?? [];
  const object = created ?? copied ?? started;
  if (object === undefined) return undefined;
  const { version } = target;
  const found = await engine.json(`${object}/json`, { version, signal }).catch((error: unknown) => {
    // The request itself gets the engine's error.
    if (!(error instanceof ApiError)) throw error;
  });
  const id = fieldOf(found, started === undefined ? 'Id' : 'ContainerID');
  if (typeof id !== 'string') return undefined;
  const entry = await enter(id, signal);
  if (started === undefined) return entry;
  void leaveWhenStarted(entry, async () => {
    const state = await engine.json(`${started}/json`, { version, signal });
    return { Pid: fieldOf(state, 'Pid'), ExitCode: fieldOf(state, 'ExitCode') };
  });
  return undefined;
}
