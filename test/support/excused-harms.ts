/**
 * The general tests excuse a harm only after consent: an answer, `--yes`, or a setting in the file. A warning, a note or
 * a problem is none. These are the only exceptions: faults that Skein still has. Each must at least be announced.
 * Delete an entry to see the tests find it.
 */
const EXCUSED_HARMS = [
  'a task starts on another node without what a container wrote to a sent directory',
  'an update leaves an anonymous volume behind, and is no dangerous change',
  "further replicas of a service with Swarm's defaults get separate data",
] as const;

export type Harm = (typeof EXCUSED_HARMS)[number];

export const isExcused = (harm: Harm): boolean => EXCUSED_HARMS.includes(harm);
