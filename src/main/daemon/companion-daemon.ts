/** Runs a companion in the foreground until it gets a signal or is removed. */
import { flushCompileCache } from 'node:module';
import { engineClient } from '../../shared/host/docker/client.ts';
import { Companion, type CompanionOptions } from '../orchestration/engines/companion/companion.ts';
import { IN_CONTAINER, removeContainer } from '../orchestration/engines/companion/container.ts';
import { deleteState } from '../orchestration/engines/companion/state.ts';
import { lockStateDir, makeStateDir } from '../runtime/node/state-lock.ts';
import { returnFreeMemory } from './free-memory.ts';
import { lowerOomScore } from './oom-protection.ts';
import { Systemd } from './systemd.ts';

export async function runCompanion(
  options: Omit<CompanionOptions, 'docker' | 'onRemove'>,
): Promise<void> {
  const { stateDir, engineSocket: socketPath, log } = options;
  const stopping = new AbortController();
  const stop = (): void => stopping.abort();
  process.once('SIGINT', stop).once('SIGTERM', stop);
  using systemd = new Systemd(process.env, log);
  lowerOomScore(log);
  returnFreeMemory(log);
  await makeStateDir(stateDir);
  await using _ = await lockStateDir(stateDir, log);
  const docker = engineClient({ socketPath });
  const remove = async (stopped: Promise<unknown>): Promise<void> => {
    log.info({}, "removing this companion's container and stored logs, as a manager has asked");
    try {
      await stopped;
      await deleteState(stateDir);
      await removeContainer(docker);
    } catch (error) {
      log.error({ error }, 'cannot remove this companion');
    }
    stop();
  };
  const isInContainer = process.env[IN_CONTAINER] === '1';
  const onRemove = isInContainer ? (stopped: Promise<unknown>) => void remove(stopped) : undefined;
  systemd.ready(`companion of the Docker Engine at ${socketPath}`);
  flushCompileCache();
  await new Companion({ ...options, docker, onRemove }).run(stopping.signal);
  systemd.stopping();
}
