/**
 * Gives a task's secrets and configs the SELinux label of its container (rule DOC102). The engine relabels only
 * `Binds`, which cannot have a colon in a target, and which mount an empty directory if it cannot see the source.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type Docker from 'dockerode';
import { call } from '../../../../shared/host/docker/calls.ts';
import { run } from '../../../../shared/host/run.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import type { ExecutorLog } from '../../../../shared/host/tasks/output.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { HostInfo } from './host-inventory.ts';

const ENFORCE = '/sys/fs/selinux/enforce';

export const hasSelinux = (): boolean => existsSync(ENFORCE);

/** An engine confines containers only if it runs with `--selinux-enabled`. */
export const enforcesSelinux = async ({ SecurityOptions }: HostInfo): Promise<boolean> =>
  (SecurityOptions ?? []).includes('name=selinux') &&
  hasSelinux() &&
  (await readFile(ENFORCE, 'utf8')).trim() === '1';

/** A failure is only logged: a permissive host, or a container with copies of the files, needs no label. */
export async function labelFiles(
  container: Docker.Container,
  files: readonly { readonly source: string; readonly isShared?: boolean }[],
  log: ExecutorLog,
  cancellation: Cancellation,
): Promise<void> {
  const { MountLabel: label } = await call(() => container.inspect(), cancellation);
  if (label === '') return;
  // Without its categories, the label lets other containers use a file too.
  const shared = label.split(':').slice(0, 4).join(':');
  try {
    for (const [each, some] of Map.groupBy(files, ({ isShared }) => (isShared ? shared : label)))
      await run('chcon', ['--', each, ...some.map(({ source }) => source)], { timeoutMs: 30_000 });
  } catch (error) {
    log.warn(
      { container: container.id, problem: whyOf(error) },
      'cannot set the SELinux label of secrets and configs; the container may be unable to read them',
    );
  }
}
