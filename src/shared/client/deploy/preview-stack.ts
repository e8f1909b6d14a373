/** Makes the files of a preview ask only for what the manager gives it, and says what that changes (PRV24). */
import { sizeText } from '../../kit/size-text.ts';
import { LABELS } from '../../model/labels/table.ts';
import { containerOf } from '../../spec/edit.ts';
import {
  memoryLimitOf,
  PREVIEW_MEMORY_BYTES,
  withPreviewResources,
} from '../../spec/preview-resources.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { DesiredStack } from './steps.ts';

function* notesOf(stack: DesiredStack): Iterable<string> {
  const { services, stackPolicy, volumeProtections = [] } = stack;
  const namesOf = (matches: (spec: ServiceSpec) => boolean): string =>
    services.flatMap((spec) => (matches(spec) ? spec.annotations.name : [])).join(', ');
  const unlimited = namesOf((spec) => memoryLimitOf(spec) === 0);
  if (unlimited !== '')
    yield `in a preview, each task of ${unlimited} may use ${sizeText(PREVIEW_MEMORY_BYTES, 'spaced')} of memory. To change that, set deploy.resources.limits.memory`;
  const reserving = namesOf(({ task }) => task.resources?.reservations !== undefined);
  if (reserving !== '') yield `in a preview, the reservations of ${reserving} are ignored`;
  const weighted = namesOf((spec) => LABELS.cpuShares.key in containerOf(spec).labels);
  if (weighted !== '') yield `in a preview, the cpu_shares of ${weighted} are ignored`;
  if (
    [stackPolicy, ...volumeProtections].some(
      (each) => each?.settings?.backup ?? each?.settings?.copies,
    )
  )
    yield 'a preview gets none of the backups and standby copies that the files ask for';
}

export function asPreview<Stack extends DesiredStack>(
  written: Stack,
): { readonly stack: Stack; readonly notes: readonly string[] } {
  const services = written.services.map(withPreviewResources);
  return {
    stack: { ...written, services, volumeProtections: [], stackPolicy: undefined },
    notes: [...notesOf(written)],
  };
}
