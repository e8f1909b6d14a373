/**
 * An undo gives working services ordinary updates, so that one whose old version fails returns to the new one.
 * Afterwards, their records are made to agree with the release's (RLS113, RLS114).
 */
import { jobTest } from '../../../shared/model/services/releases.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { LockedStackRequest, Release } from '../../../shared/wire/gen/releases.ts';
import { UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import type { ReleasesContext } from './context.ts';
import { requireLock } from './locks.ts';
import { servicesOf } from './snapshot.ts';

const { COMPLETED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;

function withoutUndoneSpec(service: Service): Service | undefined {
  const { previousSpec, updateStatus } = service;
  if (previousSpec === undefined || (updateStatus?.state ?? COMPLETED) !== COMPLETED)
    return undefined;
  return { ...service, previousSpec: undefined, previousSpecVersion: undefined };
}

/** What was rolled back is its undo, so it runs the release's spec. */
function withoutRollback(service: Service): Service | undefined {
  const { updateStatus } = service;
  if (updateStatus?.state !== ROLLBACK_COMPLETED) return undefined;
  const completed = { ...updateStatus, state: COMPLETED, message: 'update completed' };
  return { ...service, updateStatus: completed };
}

/** @param upgrades the changed services that keep the spec of the undone release */
export async function finishUndo(
  { store }: ReleasesContext,
  request: LockedStackRequest,
  { changed, upgrades }: Pick<Release, 'changed' | 'upgrades'>,
): Promise<void> {
  const services = store.view((view) => servicesOf(view, request.stack));
  const isJob = jobTest(services.map(({ spec }) => spec));
  for (const { id, spec } of services) {
    const { name } = spec.annotations;
    if (!changed.includes(name) || isJob(spec)) continue;
    const finish = upgrades.includes(name) ? withoutRollback : withoutUndoneSpec;
    await store.update((tx) => {
      requireLock(tx, request);
      const stored = tx.services.get(id);
      const finished = stored && finish(stored);
      if (finished !== undefined) tx.services.update(finished);
    });
  }
}
