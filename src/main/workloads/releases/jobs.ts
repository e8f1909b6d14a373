/** What the leader records about the runs of jobs: that one is abandoned, and for whom an earlier one has completed. */
import { dependentDigest } from '../../../shared/client/deploy/plan/completed-for.ts';
import { isJob } from '../../../shared/model/checks/service-checks.ts';
import { dirtyTest } from '../../../shared/model/services/dirty.ts';
import {
  ABANDONED_LABEL,
  COMPLETED_FOR_LABEL,
  isAbandoned,
  UNDONE,
  withServiceLabel,
} from '../../../shared/model/services/job-runs.ts';
import { awaitedJobs, migrationTest } from '../../../shared/model/services/releases.ts';
import { runOutcome, RunSlots, runsToEnd } from '../../../shared/model/services/run-outcome.ts';
import { scheduleOf } from '../../../shared/model/services/schedule.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { releasesOf } from './stored.ts';

/** Whether every slot of the current run has completed. */
export function hasSucceeded(view: View, service: Service): boolean {
  const { id, spec, jobStatus } = service;
  const isDirty = dirtyTest(service);
  const isOfRun = (row: TaskRow): boolean =>
    isJob(spec)
      ? row.jobIteration === (jobStatus?.jobIteration.index ?? 0)
      : !isDirty(row, view.nodes.get(row.nodeId));
  const slots = new RunSlots(spec);
  for (const row of view.tasks.byService(id)) slots.add(row, isOfRun(row));
  const completed = slots.completed.size;
  // A stopped service has no replicas, which is no success.
  if (completed === 0 && !isJob(spec)) return false;
  return runOutcome(spec, { completed, unfinished: slots.unfinished.size }) === 'completed';
}

/** Lets no further task of an unfinished run start. The spec keeps its version, so the run stays the same (RLS10). */
export function abandonJob(tx: Transaction, stack: string, name: string): void {
  const service = tx.services.byName(name);
  if (service === undefined || stackOf(service) !== stack) return;
  const { spec } = service;
  if (!runsToEnd(spec) || scheduleOf(spec) !== undefined) return;
  if (isAbandoned(spec) || isStopped(spec) || hasSucceeded(tx, service)) return;
  tx.services.update({ ...service, spec: withServiceLabel(spec, ABANDONED_LABEL, 'true') });
}

/** Records that a rollback has finished, after which the abandoned run is no problem (RLS12). */
export function undoJob(tx: Transaction, stack: string, name: string): void {
  const service = tx.services.byName(name);
  if (service === undefined || stackOf(service) !== stack || !isAbandoned(service.spec)) return;
  const spec = withServiceLabel(service.spec, ABANDONED_LABEL, UNDONE);
  if (spec !== service.spec) tx.services.update({ ...service, spec });
}

/** Whether the service is a job that another awaits. */
export function isMigration(view: View, { spec }: Service): boolean {
  if (!runsToEnd(spec)) return false;
  const dependents = view.services.find('awaits', spec.annotations.name.toLowerCase());
  return migrationTest(dependents.map((other) => other.spec))(spec);
}

/** Also true during the deploy that adds a migration, when no stored service awaits it yet. */
export function runsAsMigration(view: View, { serviceId }: TaskRow): boolean {
  const service = view.services.get(serviceId);
  if (service === undefined || !runsToEnd(service.spec)) return false;
  const { name } = service.spec.annotations;
  return (
    isMigration(view, service) ||
    releasesOf(view, stackOf(service) ?? '').some(({ openJobs }) => openJobs.includes(name))
  );
}

/** The spec that an update stores. Whatever the client has sent, the labels about the run are the leader's. */
export function withNextRun(view: View, stored: Service, spec: ServiceSpec): ServiceSpec {
  const { name, labels } = stored.spec.annotations;
  const dependents = view.services
    .find('awaits', name.toLowerCase())
    .filter((other) => awaitedJobs(other.spec).includes(name));
  const digests =
    dependents.length > 0 && runsToEnd(stored.spec) && hasSucceeded(view, stored)
      ? [...new Set(dependents.map((other) => dependentDigest(other.spec.task)))]
          .toSorted()
          .join(',')
      : labels[COMPLETED_FOR_LABEL];
  const resumed = withServiceLabel(spec, ABANDONED_LABEL, undefined);
  return withServiceLabel(resumed, COMPLETED_FOR_LABEL, digests);
}
