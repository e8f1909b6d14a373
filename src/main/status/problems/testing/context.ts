import type { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import type { ProblemsContext } from '../context.ts';

/** A manager that always has a leader, on the lab's store and in its virtual time. */
export const labContext = (lab: LeaderLab): ProblemsContext => ({
  store: lab.store,
  clusterId: 'cluster',
  security: { identity: { nodeId: 'manager' } },
  nowMs: lab.env.nowMs,
  wallMs: lab.env.nowMs,
  turns: lab.time.turns,
  log: lab.log,
  confirmRead: () => Promise.resolve(),
  call: () => Promise.reject(new Error('the lab has no API')),
  mixedImages: () => Promise.resolve([]),
  responseSamples: () => Promise.resolve([]),
  hosts: () => Promise.resolve(new Map()),
});
