/** What proxies and managers both know about the records of a service's responses (EDG66, EDG90). */

export const SAMPLES = {
  periodMs: 10_000,
  periods: 30,
  /** For each service on each entry node. */
  perPeriod: 8,
  /** So that one client can neither fill a period nor hide the others. */
  perClient: 4,
  /** A request without any response for this long hangs. */
  hangMs: 5000,
} as const;

export const FAILING = {
  /** Requests keep failing if so many in a row have failed, over this time. */
  times: 3,
  ms: 10_000,
  /** So many clients are not one scanner. */
  clients: 3,
  /** How many failing requests of a service are reported. */
  reported: 20,
  /** After the last failure, if nothing shows a recovery. */
  forgetMs: 86_400_000,
} as const;

/** The name under which the known requests for all pages, which are not files, count together (EDG93). */
export const ALL_PAGES = '* /**';

/** FNV-1a of a client's address or a path. They are only compared. */
export function sampleHash(text: string): number {
  let hash = 0x811c_9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x100_0193);
  return hash >>> 0;
}
