/** Makes a deploy onto restored data wait until its `after_restore` commands have loaded that data (BAK62). */
import { POLL_MS } from '../../changes.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';
import { taskCount } from '../../consequences/facts.ts';
import { ClientError } from '../../errors.ts';
import { unlessUnanswered } from '../../unanswered.ts';
import type { DesiredStack } from '../steps.ts';
import type { StackLock } from './lock.ts';
import { resuming } from './resume.ts';

/** It has an error once it is no longer retried. */
type OpenHook = { readonly volume: string; readonly error: string };

async function openHooks(cluster: Cluster, desired: DesiredStack): Promise<readonly OpenHook[]> {
  const { states = [] } = (await ifOffered(cluster.backups.ListStates({}))) ?? {};
  const open = states.filter(({ hookOperationId }) => hookOperationId !== '');
  if (open.length === 0) return [];
  const running = desired.services.filter((spec) => taskCount(spec) > 0);
  const { volumes } = await cluster.volumes.ListNamedVolumes({});
  return volumes.flatMap(({ id, name, record, settings, usedBy }) => {
    const state = open.find(({ recordId }) => recordId === id);
    if (state === undefined || !settings?.backup?.afterRestore.length) return [];
    // As in BAK46, neither a download nor an older version's restore holds the stack.
    if (!record?.rewinds.length || record.operation?.id === state.hookOperationId) return [];
    const isUsed = running.some(({ annotations }) => usedBy.includes(annotations.name));
    return isUsed ? { volume: name, error: state.hookError } : [];
  });
}

/** @throws ClientError `failed` or `timeout` */
export async function awaitAfterRestore(
  cluster: Cluster,
  lock: StackLock,
  desired: DesiredStack,
  deadlineMs: number,
): Promise<void> {
  const { clock } = cluster;
  if (!desired.volumeProtections?.some(({ settings }) => settings.backup?.afterRestore.length))
    return;
  for (let isFirst = true; ; isFirst = false) {
    const reading = resuming(cluster, () => openHooks(cluster, desired), lock);
    const hooks = await unlessUnanswered(reading, deadlineMs - clock.nowMs(), lock.signal);
    const hook = hooks.find(({ error }) => error !== '') ?? hooks[0];
    if (hook === undefined) return;
    const title = `the after_restore command of volume ${hook.volume}`;
    if (hook.error !== '') {
      const fix = `Run it again with "skein backup after-restore ${hook.volume}", or add --skip`;
      throw new ClientError(
        'failed',
        `the services run, but ${title} failed: ${hook.error}. ${fix}`,
      );
    }
    if (clock.nowMs() >= deadlineMs) {
      const fix = 'It continues in the cluster; deploy again to wait for it';
      throw new ClientError('timeout', `${title} has not succeeded in time. ${fix}`);
    }
    if (isFirst) lock.onNote?.(`Waiting for ${title}`);
    await clock.sleep(POLL_MS);
  }
}
