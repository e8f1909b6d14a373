/**
 * The general tests excuse a harm only after consent: an answer, `--yes`, or a setting in the file. A warning, a note or
 * a problem is none. These are the only exceptions: limits of the design, and Swarm's behavior. The manual states each.
 * Delete an entry to see the tests find it.
 */
const EXCUSED_HARMS = [
  'a task starts elsewhere without a first write that its node had not reported when it failed',
  "a service with Swarm's defaults leaves an anonymous volume behind",
  "further replicas of a service with Swarm's defaults get separate data",
] as const;

export type Harm = (typeof EXCUSED_HARMS)[number];

export const isExcused = (harm: Harm): boolean => EXCUSED_HARMS.includes(harm);
