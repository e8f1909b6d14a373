/** How the results of restore drills are shown. */
import type { RestoreProof } from '../../wire/gen/volume_records.ts';
import type { NamedVolume } from '../../wire/gen/volumes.ts';
import { durationMs, durationOf, durationText } from '../time.ts';

export const hasDrills = ({ restoreProof, settings }: NamedVolume): boolean =>
  restoreProof !== undefined || settings?.backup?.drill !== undefined;

/** In whole seconds. */
export const tookText = ({ took }: RestoreProof): string =>
  durationText(durationOf(Math.ceil(durationMs(took) / 1000) * 1000));
