/** The pools from which networks get their subnets (docs/networking/networks.md). */

/** The pool of a cluster that stores none: a swarm, or a cluster from an older Skein. */
export const SWARM_POOL = '10.0.0.0/8';

/** Between the usual ranges of clouds and VPNs (low in 10.0.0.0/8, and 10.96.0.0 upwards) and Podman's 10.88.0.0. */
export const NEW_CLUSTER_POOL = '10.80.0.0/13';

/** For hosts that route all of a default pool. Docker's own pools start at 172.17.0.0. */
export const SPARE_POOL = '172.16.0.0/16';

/** Networks get blocks of 256 addresses. */
export const BLOCK_PREFIX = 24;
