/** A rollback over an upgrade, which starts the old image on data that the new one may have converted (CHG40). */
import type { Reports } from '../../model/services/databases.ts';
import { jobTest } from '../../model/services/releases.ts';
import { isRun } from '../../model/services/runs.ts';
import { choosesRollback, earlierWritersOf, imageOf } from '../../model/services/undo-rule.ts';
import { unpinned } from '../../spec/image-names.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type Finding, warning } from './facts.ts';

const keepsImage = (spec: ServiceSpec, stored: ServiceSpec): boolean =>
  spec.annotations.name === stored.annotations.name && imageOf(spec) === imageOf(stored);

function findingOf(spec: ServiceSpec): Finding {
  const { name } = spec.annotations;
  const text =
    `service ${name} returns to its earlier image ${unpinned(imageOf(spec))}, on data that the current image may have converted. ` +
    'The earlier image may fail on that data, or damage it';
  return warning('downgrade', name, '', text);
}

/**
 * The restored services whose image returns to data that another image writes.
 *
 * @param stored the services that `restored` replaces, under whatever names
 * @param undone those among them whose writes a restore has taken away
 */
export function downgrades(
  stored: readonly ServiceSpec[],
  restored: readonly ServiceSpec[],
  reports: Reports,
  undone: readonly ServiceSpec[] = [],
): Finding[] {
  const isJob = jobTest(stored);
  const returning = restored.filter((spec) => !stored.some((each) => keepsImage(spec, each)));
  const earlier = stored
    .filter((spec) => !isJob(spec) && !isRun(spec.annotations) && !choosesRollback(spec))
    .filter((spec) => !undone.includes(spec) && !restored.some((each) => keepsImage(each, spec)))
    .flatMap((spec) => earlierWritersOf(spec, returning, reports));
  return [...new Set(earlier)].map(findingOf);
}
