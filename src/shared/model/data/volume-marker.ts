/** The file beside a volume's `_data` directory that says which record's data this is. */
import { LABELS } from '../labels/table.ts';

export const MARKER_FILE = 'skein.json';

/** On an engine volume that holds a copy, or data that was set aside: the name of the original volume. */
export const DIRECTORY_LABEL = LABELS.dataOf.key;

/** The file in which a worker remembers the marker that it has written for a volume. */
export const memoryFileOf = (volume: string): string => encodeURIComponent(volume);

export type VolumeMarker = { readonly record: string; readonly epoch: number };

export const markerText = ({ record, epoch }: VolumeMarker): string =>
  `${JSON.stringify({ record, epoch })}\n`;

/** Undefined for a damaged marker. */
export function parseMarker(text: string): VolumeMarker | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (typeof value !== 'object' || value === null || !('record' in value && 'epoch' in value))
    return undefined;
  const { record, epoch } = value;
  const isEpoch = typeof epoch === 'number' && Number.isSafeInteger(epoch) && epoch > 0;
  return isEpoch && typeof record === 'string' && /^[\w-]{1,64}$/.test(record)
    ? { record, epoch }
    : undefined;
}
