/** Every metric family. docs/reference/metric-rules.md lists the same ones. Names and labels are part of Skein's interface. */
import type { MetricFamily, MetricSample } from '../../../shared/wire/gen/metrics.ts';

const SERVICE = ['service', 'stack'] as const;
const TASK = ['service', 'stack', 'slot', 'node'] as const;
const VOLUME = ['volume', 'stack', 'node'] as const;
const LANE = ['thread', 'direction'] as const;
const LATENCY = 'Time from the headers of a request to those of its response, on an entry node.';

/** The help text, then the label names. A name that ends in `_total` is a counter; `_bucket`, `_sum` and `_count` are a histogram. */
export const FAMILIES = {
  // The cluster.
  skein_cluster_state_current: [
    '1 if the manager that reports the cluster knows a leader. Otherwise the series may be out of date.',
  ],
  skein_service_tasks: ['Tasks of a service by state.', ...SERVICE, 'state'],
  skein_service_desired_tasks: [
    'Tasks that a service should have running. Jobs have no such series.',
    ...SERVICE,
  ],
  skein_service_state: [
    "1 for the service's current state, and 0 for the others.",
    ...SERVICE,
    'state',
  ],
  skein_service_endpoint_state: [
    '1 for the current state of a route or published TCP port, and 0 for the others.',
    ...SERVICE,
    'kind',
    'endpoint',
    'state',
  ],
  skein_job_completed_tasks: ["Tasks of a job's current run that have completed.", ...SERVICE],
  skein_preview_info: ['Always 1. The stack is a preview.', 'stack', 'pattern'],
  skein_problems: ['Number of problems by code.', 'code'],
  skein_problem_start_timestamp_seconds: [
    'When a current problem began.',
    'code',
    'kind',
    'name',
    'stack',
  ],
  skein_node_up: ['1 if the node is ready and can reach its Docker Engine.', 'node'],
  skein_node_info: [
    'Always 1. The labels describe the node.',
    'node',
    'node_id',
    'role',
    'availability',
  ],
  skein_node_certificate_expiry_timestamp_seconds: [
    'When the last certificate that the node was issued expires.',
    'node',
  ],
  skein_root_ca_expiry_timestamp_seconds: ["When the root CA's certificate expires."],
  skein_route_certificate_expiry_timestamp_seconds: [
    'When a certificate that routes use expires.',
    'name',
    'source',
  ],
  skein_volume_backup_timestamp_seconds: ["When a volume's newest backup began.", ...VOLUME],
  skein_volume_drill_timestamp_seconds: [
    "When a restore drill last proved a volume's backup.",
    ...VOLUME,
  ],
  skein_volume_drill_duration_seconds: [
    "How long a volume's last successful restore drill took.",
    ...VOLUME,
  ],
  skein_volume_copy_timestamp_seconds: [
    "When a volume's newest standby copy was captured.",
    ...VOLUME,
  ],
  skein_volume_capture_pause_seconds: [
    "How long a copy or backup pauses a volume's writers: the median of the last five.",
    ...VOLUME,
    'kind',
  ],
  skein_volume_capture_daily_bytes: [
    "Bytes that copies or backups write to a volume's local mirror in a day.",
    ...VOLUME,
    'kind',
  ],
  skein_volume_mirror_bytes: ["Disk space of a volume's local mirror.", ...VOLUME],
  skein_pool_up: ["1 if a node's volume pool is mounted and can be used.", 'node'],
  skein_pool_size_bytes: ["Size of a node's volume pool.", 'node'],
  skein_pool_used_bytes: ['Space that data or metadata takes in a volume pool.', 'node', 'kind'],
  skein_pool_free_bytes: [
    'Space that data or metadata can still take in a volume pool.',
    'node',
    'kind',
  ],

  // A manager.
  skein_build_info: [
    'Always 1. The labels have the versions of Skein and Node.js.',
    'version',
    'nodejs',
  ],
  skein_certificate_expiry_timestamp_seconds: ["When this manager's certificate expires."],
  skein_raft_is_leader: ['1 if this manager is the leader.'],
  skein_raft_has_leader: ['1 if this manager knows a leader.'],
  skein_raft_term: ['The raft term. It rises with each election.'],
  skein_raft_members: ['Managers in the raft group.'],
  skein_raft_commit_index: ['The last log entry that is known to be committed.'],
  skein_raft_applied_index: ['The last log entry that was applied to the store.'],
  skein_raft_log_bytes: ['Disk space of the raft log, including the snapshot.'],
  skein_raft_snapshot_bytes: ['Size of the last snapshot.'],
  skein_raft_follower_lag_entries: [
    'On the leader: log entries that a follower has not confirmed.',
    'follower',
  ],
  skein_raft_follower_reachable: ['On the leader: 1 if it reaches a follower.', 'follower'],
  skein_store_objects: ["Objects in this manager's store.", 'kind'],
  skein_linked_nodes: ['Nodes that have a link to this manager.'],
  skein_rpc_queued_calls: ['Calls that were received and have not started.'],
  skein_event_loop_busy_seconds_total: ['Time in which the main thread was not idle.'],
  skein_event_loop_delay_max_seconds: [
    'The longest delay of the main thread in the last one to two minutes.',
  ],
  skein_heap_used_bytes: ['JavaScript heap that the main thread uses.'],
  skein_thread_restarts_total: ['Restarts of a thread after a crash.', 'thread'],
  skein_lane_messages_total: ['Messages between the main thread and a thread.', ...LANE],
  skein_lane_bytes_total: ['Bytes of those messages.', ...LANE],
  skein_lane_queued_bytes: ['Bytes that were sent and not yet read.', ...LANE],
  skein_lane_stalls_total: ['How often the sender found the lane full.', ...LANE],
  process_cpu_seconds_total: ['CPU time of the process.'],
  process_resident_memory_bytes: ['Resident memory of the process.'],
  process_open_fds: ['Open file descriptors.'],
  process_start_time_seconds: ['When the process started.'],

  // A node.
  skein_node_cpu_used_cores: ['CPU that the whole host uses.', 'node'],
  skein_node_cpu_reserved_cores: ["CPU that the node's tasks reserve.", 'node'],
  skein_node_cpu_capacity_cores: ['CPUs of the node.', 'node'],
  skein_node_memory_used_bytes: ['Memory that the whole host uses.', 'node'],
  skein_node_memory_reserved_bytes: ["Memory that the node's tasks reserve.", 'node'],
  skein_node_memory_capacity_bytes: ['Memory of the node.', 'node'],
  skein_node_disk_size_bytes: ['Size of a file system.', 'node', 'disk'],
  skein_node_disk_free_bytes: [
    'Space on a file system that is available to users other than root.',
    'node',
    'disk',
  ],
  skein_task_cpu_seconds_total: ['CPU time of a task.', ...TASK],
  skein_task_cpu_reserved_cores: ["A task's CPU reservation, if it has one.", ...TASK],
  skein_task_cpu_limit_cores: ["A task's CPU limit, if it has one.", ...TASK],
  skein_task_memory_used_bytes: ['Memory of a task, without inactive file cache.', ...TASK],
  skein_task_memory_reserved_bytes: ["A task's memory reservation, if it has one.", ...TASK],
  skein_task_memory_limit_bytes: ["A task's memory limit, if it has one.", ...TASK],
  skein_connections_shed_total: [
    'Connections and requests that a node has ended for lack of memory, for the listener proxy or ports.',
    'node',
    'listener',
  ],
  skein_http_responses_total: [
    'Responses of an entry node to the requests for a service, by class of status, such as 2xx.',
    ...SERVICE,
    'node',
    'status',
  ],
  skein_http_latency_seconds_bucket: [LATENCY, ...SERVICE, 'node', 'le'],
  skein_http_latency_seconds_sum: [LATENCY, ...SERVICE, 'node'],
  skein_http_latency_seconds_count: [LATENCY, ...SERVICE, 'node'],
} as const;

type Name = keyof typeof FAMILIES;
type LabelValues<Row> = Row extends readonly [string, ...infer Names]
  ? { readonly [K in keyof Names]: string }
  : never;

/** Collects the samples of one response. */
export class Samples {
  readonly #byName = new Map<Name, MetricSample[]>();

  /** An unknown value has no sample, so that it never shows as 0. */
  add<N extends Name>(
    name: N,
    value: number | boolean | undefined,
    ...labelValues: LabelValues<(typeof FAMILIES)[N]>
  ): void {
    if (value === undefined) return;
    this.#byName.getOrInsert(name, []).push({ labelValues, value: Number(value) });
  }

  families(): MetricFamily[] {
    return [...this.#byName].map(([name, samples]) => {
      const [help, ...labelNames] = FAMILIES[name];
      const histogram = /^(.*)_(?:bucket|sum|count)$/.exec(name)?.[1] ?? '';
      return { name, help, counter: name.endsWith('_total'), histogram, labelNames, samples };
    });
  }
}
