/** The series of one manager: raft, the store, its threads and its process. */
import { readdir } from 'node:fs/promises';
import { getHeapStatistics } from 'node:v8';
import manifest from '../../../../package.json' with { type: 'json' };
import type { GroupReport } from '../../cluster/raft/group.ts';
import type { View } from '../../cluster/store/view.ts';
import { runningThreads } from '../../base/threads/thread-pool.ts';
import type { Samples } from './families.ts';
import { nodeNames } from './node-names.ts';

export function addRaft(
  samples: Samples,
  report: GroupReport,
  isReachable: (raftId: bigint) => boolean,
  view: View,
): void {
  const isLeader = report.leader !== 0n && report.leader === report.raftId;
  samples.add('skein_raft_is_leader', isLeader);
  samples.add('skein_raft_has_leader', report.leader !== 0n);
  samples.add('skein_raft_term', report.term);
  samples.add('skein_raft_members', report.members.length);
  samples.add('skein_raft_commit_index', report.commitIndex);
  samples.add('skein_raft_applied_index', report.appliedIndex);
  samples.add('skein_raft_log_bytes', report.logBytes);
  samples.add('skein_raft_snapshot_bytes', report.snapshotBytes);
  if (!isLeader) return;
  const nameOf = nodeNames(view);
  for (const { raftId, matchIndex } of report.followers) {
    const member = report.members.find((each) => each.raftId === raftId);
    if (member === undefined) continue;
    const name = nameOf(member.nodeId);
    samples.add(
      'skein_raft_follower_lag_entries',
      Math.max(0, report.lastIndex - matchIndex),
      name,
    );
    samples.add('skein_raft_follower_reachable', isReachable(raftId), name);
  }
}

export function addStore(samples: Samples, view: View): void {
  for (const kind of [
    'node',
    'service',
    'task',
    'network',
    'secret',
    'config',
    'resource',
  ] as const) {
    samples.add('skein_store_objects', view[`${kind}s`].size, kind);
  }
}

export function addThreads(samples: Samples): void {
  for (const { name, index, restarts, lane } of runningThreads()) {
    const thread = `${name}/${index}`;
    samples.add('skein_thread_restarts_total', restarts, thread);
    if (lane === undefined) continue;
    for (const [direction, counters, waitingBytes] of [
      ['to_thread', lane.sent, lane.sent.waitingBytes],
      ['from_thread', lane.received, 0],
    ] as const) {
      samples.add('skein_lane_messages_total', counters.records, thread, direction);
      samples.add('skein_lane_bytes_total', counters.bytes, thread, direction);
      samples.add('skein_lane_queued_bytes', counters.ringBytes + waitingBytes, thread, direction);
      samples.add('skein_lane_stalls_total', counters.stalls, thread, direction);
    }
  }
}

export async function addProcess(samples: Samples): Promise<void> {
  const { user, system } = process.cpuUsage();
  samples.add('skein_build_info', 1, manifest.version, process.versions.node);
  samples.add(
    'skein_event_loop_busy_seconds_total',
    performance.eventLoopUtilization().active / 1000,
  );
  samples.add('skein_heap_used_bytes', getHeapStatistics().used_heap_size);
  samples.add('process_cpu_seconds_total', (user + system) / 1e6);
  samples.add('process_resident_memory_bytes', process.memoryUsage.rss());
  samples.add('process_start_time_seconds', Math.round(performance.timeOrigin) / 1000);
  // Listing needs a descriptor too. When none is left, the other series are still wanted.
  const descriptors = await readdir('/proc/self/fd').catch(() => undefined);
  samples.add('process_open_fds', descriptors?.length);
}
