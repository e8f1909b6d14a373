/** What proxies and managers both know about the samples of a service's responses (EDG66). */

export const SAMPLES = {
  periodMs: 30_000,
  periods: 10,
  /** For each service on each entry node. */
  perPeriod: 24,
  /** So that one client can neither fill a period nor hide the others. */
  perClient: 4,
  /** A request without any response for this long hangs. */
  hangMs: 5000,
  /** How many paths that have succeeded are remembered. */
  goodPaths: 256,
} as const;

/** FNV-1a of a client's address or a path. They are only compared. */
export function sampleHash(text: string): number {
  let hash = 0x811c_9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x100_0193);
  return hash >>> 0;
}
