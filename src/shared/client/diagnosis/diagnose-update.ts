/** Why the last update of a service did not complete. */
import { dataText, specDataUses, UNREPORTED } from '../../model/data/data.ts';
import type { Reports } from '../../model/services/databases.ts';
import { migrationTest } from '../../model/services/releases.ts';
import { stallOf } from '../../model/services/update-stall.ts';
import { DOCKER_LABEL, stackOf } from '../../stack/labels.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { UpdateStatusUpdateState } from '../../wire/gen/types.ts';
import type { Control } from '../cluster.ts';
import { type Diagnosis, serviceObject, skeinCommand } from './diagnosis.ts';

const { PAUSED, ROLLBACK_PAUSED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;

/** What a rollback of the service has left as it is, with its stack's named volumes, such as a database's. Empty if it writes to no data. */
export function dataAfterRollback(
  service: Service,
  all: Iterable<Service> = [],
  reports: Reports = () => UNREPORTED,
): string {
  const writtenBy = ({ spec }: Service) =>
    specDataUses(spec, reports(spec)).filter(({ writes }) => writes);
  const own = writtenBy(service);
  if (own.length === 0) return '';
  const stack = stackOf(service);
  const ofStack = [...all]
    .filter((each) => stack !== undefined && stackOf(each) === stack)
    .flatMap(writtenBy)
    .filter(({ kind }) => kind === 'volume');
  const texts = new Set([...own.map(dataText), ...ofStack.map(dataText).toSorted()]);
  return `its data was not rolled back (${[...texts].join(', ')})`;
}

/** The IDs of those services whose update is paused only because a migration has failed, which no rollback fixes. */
export async function pausedMigrations(
  control: Control,
  services: readonly Service[],
): Promise<ReadonlySet<string>> {
  const paused = services.filter(({ updateStatus }) => updateStatus?.state === PAUSED);
  const all = paused.length === 0 ? [] : (await control.ListServices({})).services;
  const isMigration = migrationTest(all.map(({ spec }) => spec));
  return new Set(paused.flatMap(({ id, spec }) => (isMigration(spec) ? id : [])));
}

/** Undefined while the update makes progress, and after it has completed. */
export function diagnoseUpdate(service: Service): Diagnosis | undefined {
  const object = serviceObject(service);
  const { state, message = '' } = service.updateStatus ?? {};
  const stall = stallOf(service.updateStatus);
  const showTasks = skeinCommand('service', 'ps', '--no-trunc', object.name);
  if (stall !== undefined) {
    return { code: 'update-stalled', object, message: stall, command: showTasks };
  }
  const stack = service.spec.annotations.labels[DOCKER_LABEL];
  if (state === ROLLBACK_PAUSED && stack !== undefined) {
    // The previous spec has failed too, so only a release can name one that worked.
    const command = skeinCommand('stack', 'rollback', stack);
    return { code: 'update-paused', object, message, command };
  }
  if (state === PAUSED || state === ROLLBACK_PAUSED) {
    // Resuming would repeat the failure unless its cause is outside the spec.
    const command =
      state === PAUSED && service.previousSpec !== undefined
        ? skeinCommand('service', 'rollback', object.name)
        : skeinCommand('service', 'update', '--force', object.name);
    return { code: 'update-paused', object, message, command };
  }
  if (state !== ROLLBACK_COMPLETED) return undefined;
  return { code: 'update-rolled-back', object, message, command: showTasks };
}
