import { randomBytes } from 'node:crypto';

/** A random raft ID from 1 to 2^63. */
export const newRaftId = (): bigint => (randomBytes(8).readBigUInt64BE() >> 1n) + 1n;
