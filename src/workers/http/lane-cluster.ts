/** The client library's `Cluster` over the lane to the main thread. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../../shared/client/cluster.ts';
import { clusterOverCalls } from '../../shared/client/over-calls.ts';
import type { Calls } from './lane-calls.ts';

export const clusterOverLane = (calls: Calls): Cluster =>
  clusterOverCalls(calls, {
    nowMs: () => Date.now(),
    sleep: (ms, signal) => sleep(ms, undefined, { signal }),
  });
