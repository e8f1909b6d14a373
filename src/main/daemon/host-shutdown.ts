/** Tells a restart of the node from a shutdown of its host: systemd sends SIGTERM for both. */
import { existsSync } from 'node:fs';
import { run, RunError } from '../../shared/host/run.ts';
import type { Log } from '../log.ts';

/** `runDirectory` exists only on a host that systemd has booted. */
const SYSTEMD = { runDirectory: '/run/systemd/system', systemctl: 'systemctl' };
const TIMEOUT_MS = 2000;

/** False if that cannot be determined, so that the node's tasks are kept. Never rejects. */
export async function isHostShuttingDown(log: Log, systemd = SYSTEMD): Promise<boolean> {
  if (!existsSync(systemd.runDirectory)) return false;
  // The exit code is non-zero for every state but "running", so only the output counts.
  const [output, error] = await run(systemd.systemctl, ['is-system-running'], {
    timeoutMs: TIMEOUT_MS,
  }).then(
    (stdout) => [stdout] as const,
    (failure: unknown) => [failure instanceof RunError ? failure.stdout : '', failure] as const,
  );
  const state = output.trim();
  if (state === '')
    log.warn({ error }, 'cannot query systemd for a host shutdown; assuming a restart');
  return state === 'stopping';
}
