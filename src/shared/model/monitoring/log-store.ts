/** Settings and limits of the log store. */
import type { SearchLogsRequest } from '../../wire/gen/log_store.ts';
import type { ClusterSpec } from '../../wire/gen/specs.ts';
import { filterProblem } from './request-log.ts';
import { LABELS } from '../labels/table.ts';

/** On a service, `false` keeps the output of its new tasks out of the store. */
export const LOG_STORE_LABEL = LABELS.logsStore.key;
/** On the cluster: how long lines are kept, in seconds. */
export const LOG_KEEP_LABEL = LABELS.logKeep.key;

export const LOG_STORE = {
  bytesDefault: 512 << 20,
  bytesMin: 4 << 20,
  keepMsDefault: 14 * 86_400_000,
  keepMsMin: 60_000,
  keepMsMax: 3650 * 86_400_000,
} as const;

export const LOG_SEARCH = {
  referencesMax: 10_000,
  textBytesMax: 1024,
  tailMax: 1_000_000,
  /** A node that sends nothing for this long is left out. */
  silenceMs: 3000,
} as const;

export const storesLogs = (serviceLabels: Readonly<Record<string, string>>): boolean =>
  serviceLabels[LOG_STORE_LABEL] !== 'false';

export const isValidKeep = (ms: number): boolean =>
  ms >= LOG_STORE.keepMsMin && ms <= LOG_STORE.keepMsMax;

/** The cluster's retention time; undefined when it has no valid one. */
export function logKeepMs({ annotations }: ClusterSpec): number | undefined {
  const ms = Math.round(Number(annotations.labels[LOG_KEEP_LABEL]) * 1000);
  return isValidKeep(ms) ? ms : undefined;
}

/** Why a search is refused, if it is. */
export function searchProblem({
  selector,
  text,
  tail,
  requests,
}: SearchLogsRequest): string | undefined {
  const { referencesMax, textBytesMax, tailMax } = LOG_SEARCH;
  if (selector.references.length > referencesMax) {
    return `more than ${referencesMax} services or tasks are named`;
  }
  if (new TextEncoder().encode(text).length > textBytesMax) {
    return `the search text is longer than ${textBytesMax} bytes`;
  }
  if (tail > tailMax) return `the tail is longer than ${tailMax} lines`;
  return requests && filterProblem(requests);
}
