/** The values of `--availability`. */
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';

const AVAILABILITY = new Map([
  ['active', NodeSpecAvailability.ACTIVE],
  ['pause', NodeSpecAvailability.PAUSE],
  ['drain', NodeSpecAvailability.DRAIN],
]);

export function availabilityOf(text: string | undefined): NodeSpecAvailability {
  return AVAILABILITY.get(text ?? 'active') ?? NodeSpecAvailability.ACTIVE;
}
