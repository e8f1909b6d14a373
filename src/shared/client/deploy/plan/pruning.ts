/**
 * Plans the removal of old versions of secrets and configs and, when pruning, of what the files no longer have.
 * An object stays while a spec, a previous spec, a release or a live task refers to it.
 */
import {
  type Reference,
  specReferences,
  taskReferences,
} from '../../../model/services/spec-references.ts';
import type { Service, Task } from '../../../wire/gen/objects.ts';
import { type Draft, nameOf, type Stored } from '../draft.ts';
import type { PlannedObjects } from '../resolving.ts';
import type { PayloadKind } from '../steps.ts';
import { fileName, SENT_LABEL } from '../versions.ts';

/** @param services all that remain, since a service can refer to an object of another stack */
export function planPruning(
  draft: Draft,
  objects: PlannedObjects,
  services: readonly Service[],
): void {
  const reasons = reasonsToKeep(
    [...services, ...(draft.current.runs ?? [])],
    draft.current.oldTasks,
  );
  for (const { number, payloads } of draft.current.releases ?? []) {
    for (const { id } of payloads)
      reasons.getOrInsert(id, `a rollback to release ${number} needs it`);
  }
  const prune = (kind: PayloadKind | 'network', object: Stored, isReported: boolean): void => {
    const target = { kind, name: nameOf(object), id: object.id };
    const reason = reasons.get(object.id) ?? reasons.get(nameKey(target));
    if (reason === undefined) {
      draft.steps.push({ op: 'remove', ...target });
      draft.record('removed', target, isReported ? undefined : ['old version, no longer used']);
    } else if (isReported) draft.record('kept', target, [reason]);
  };
  for (const kind of ['secret', 'config'] as const) {
    for (const object of draft.owned<Stored>(draft.current[`${kind}s`])) {
      const chosen = objects[`${kind}s`].get(fileName(object));
      // No Compose file declares a sent file, so one that is no longer sent counts as an old version.
      const isOld = chosen !== undefined || SENT_LABEL in object.spec.annotations.labels;
      // Keeping an old version is no difference from the files, so it is not reported.
      if (isOld ? chosen?.id !== object.id : draft.prunes) prune(kind, object, !isOld);
    }
  }
  if (!draft.prunes) return;
  const desired = new Set(draft.desired.networks.map(({ annotations }) => annotations.name));
  for (const network of draft.owned(draft.current.networks)) {
    if (!desired.has(nameOf(network))) prune('network', network, true);
  }
}

const nameKey = ({ kind, name }: Reference): string => `${kind} ${name.toLowerCase()}`;

/** By the ID of each object that is in use, or by `nameKey` for the secret of a route. */
function reasonsToKeep(
  services: readonly Service[],
  oldTasks: readonly Task[],
): Map<string, string> {
  const reasons = new Map<string, string>();
  const add = (references: readonly Reference[], reason: string): void => {
    for (const each of references) reasons.getOrInsert(each.id || nameKey(each), reason);
  };
  for (const service of services) {
    add(specReferences(service.spec), `service ${nameOf(service)} uses it`);
  }
  for (const service of services) {
    add(specReferences(service.previousSpec), `a rollback of service ${nameOf(service)} needs it`);
  }
  const remaining = new Set(services.map(({ id }) => id));
  for (const { serviceId, spec, serviceAnnotations } of oldTasks) {
    if (!remaining.has(serviceId)) continue;
    add(taskReferences(spec), `tasks of service ${serviceAnnotations.name} still use it`);
  }
  return reasons;
}
