/** A process that unpauses containers if the node is killed, or hangs, while it has them paused. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { isSea } from 'node:sea';
import { setTimeout as sleep } from 'node:timers/promises';
import { askEngine } from '../../../shared/host/docker/ask-engine.ts';
import { EngineError } from '../../../shared/host/docker/calls.ts';

/** The first argument with which the single binary runs `unpauseAfterCrash`; see tools/binary/boot.ts. */
const GUARD_ARGUMENT = '--unpause-containers';

const CALL_TIMEOUT_MS = 60_000;
/** The engine may still be working on the request to pause. */
const RETRY = { attempts: 20, pauseMs: 250 } as const;

/** Both come with status 500. The second is containerd's, after a signal has resumed the container. */
const NOT_PAUSED = /is not paused|cannot resume a \w+ process/;

/** From runc, with cgroups v1 and v2. */
const NOT_FROZEN = /unable to freeze|waiting for the cgroup to freeze/;
const FREEZE_ATTEMPTS = 5;

/** Only a shell waits. Node starts if the shell's input ends or times out. */
const WAIT = 'timeout "$1" head -n 1; shift; exec "$@"';
const IMPORT =
  'import(process.argv[1]).then((guard) => guard.unpauseAfterCrash(process.argv.slice(2)))';

/** False if the container is gone or not in the state for it. @throws if the engine fails or does not respond */
export async function setPaused(
  socketPath: string,
  id: string,
  action: 'pause' | 'unpause',
): Promise<boolean> {
  // The engine's message may name the action and the container again.
  const describe = ({ message }: EngineError): string =>
    `cannot ${action} container ${id.slice(0, 12)}: ${message.replace(/^cannot \w+ container \w+: /i, '')}`;
  try {
    const options = { socketPath, timeoutMs: CALL_TIMEOUT_MS, describe };
    await askEngine(options, (docker) => docker.getContainer(id)[action]());
    return true;
  } catch (error) {
    if (!(error instanceof EngineError)) throw error;
    if ([404, 409].includes(error.statusCode) || NOT_PAUSED.test(error.message)) return false;
    throw error;
  }
}

/** Like `setPaused`. On a busy host the runtime may give up freezing a container and resume it, so that is retried. */
export async function pauseContainer(
  socketPath: string,
  id: string,
  signal: AbortSignal,
): Promise<boolean> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await setPaused(socketPath, id, 'pause');
    } catch (error) {
      const isBusy = error instanceof Error && NOT_FROZEN.test(error.message);
      if (!isBusy || signal.aborted || attempt === FREEZE_ATTEMPTS) throw error;
    }
  }
}

/** Runs in the guard, which has nowhere to report an error. The node's next start tries again. */
export async function unpauseAfterCrash([socketPath = '', ...ids]: string[]): Promise<void> {
  const unpause = async (id: string): Promise<void> => {
    for (let attempt = 0; attempt < RETRY.attempts; attempt += 1) {
      if (await setPaused(socketPath, id, 'unpause').catch(() => false)) return;
      await sleep(RETRY.pauseMs);
    }
  };
  await Promise.all(ids.map(unpause));
}

/** Call `dismiss` when the containers run again, or `trigger` if they cannot be unpaused. */
export async function startGuard(
  socketPath: string,
  ids: readonly string[],
  afterMs: number,
): Promise<{ dismiss(): void; trigger(): void }> {
  const program = isSea() ? [GUARD_ARGUMENT] : ['-e', IMPORT, import.meta.url];
  const command = [process.execPath, ...program, socketPath, ...ids];
  const guard = spawn('sh', ['-c', WAIT, 'skein-pause-guard', String(afterMs / 1000), ...command], {
    env: { PATH: process.env['PATH'] },
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  });
  await once(guard, 'spawn');
  guard.unref();
  // It no longer reads once its time is up.
  guard.stdin.on('error', () => undefined);
  const trigger = (): void => void guard.stdin.end();
  // A guard whose time is up keeps retrying, and would end the next pause.
  const dismiss = (): void => {
    guard.kill('SIGKILL');
    guard.stdin.destroy();
  };
  return { dismiss, trigger };
}
