/** How much users may ask for. docs/reference/limits.md tells them what happens past each. */

/** Tasks of one service, and completions of one job. */
export const REPLICAS_MAX = 1_000_000;

/**
 * Bytes of a service's spec, its published ports counted twice. One write of the log holds a service with its
 * spec, the one before it and the ports it was given: so what was taken can always be changed.
 */
export const SERVICE_SPEC_BYTES_MAX = 700_000;

/** Bytes of one object's labels, which stand beside up to a megabyte of a config's data. */
export const LABELS_BYTES_MAX = 400_000;
